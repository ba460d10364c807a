import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

/** In ms: nothing that a test waits for takes as long, however busy the machine is. */
export const LIMIT = 120_000;

/** Polls `condition` until it gives something other than false or undefined; fails, naming `what`, after `patience` ms. */
export async function waitUntil<T>(
  what: string,
  condition: () => Promise<T | false | undefined> | T | false | undefined,
  patience = LIMIT,
): Promise<T> {
  const start = Date.now();
  for (;;) {
    const value = await condition();
    if (value !== false && value !== undefined) return value;
    const waited = Date.now() - start;
    if (waited > patience) throw new Error(`waited ${patience} ms in vain until ${what}`);
    // Who has waited long may wait a little longer: servers that are asked all the time take longer too.
    await sleep(Math.min(50 + waited / 20, 250));
  }
}

/** Whether a TCP port on loopback accepts connections. */
export const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => {
      resolve(false);
    });
  });
