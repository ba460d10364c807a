import type { ClientRequest } from 'node:http';
import { QuorateError } from '../../core/errors.ts';
import type { UploadSource } from '../cluster/peer.ts';

/**
 * Streams `source` one chunk at a time and ends the request. Resolves early if the request was rejected or broke; the
 * request's listeners get the reason.
 * @throws QuorateError `file-invalid` if the source does not yield exactly `size` bytes; any error from the source.
 */
export async function streamUploadBody(outgoing: ClientRequest, source: UploadSource, name: string): Promise<void> {
  let sentBytes = 0;
  for await (const chunk of source.chunks()) {
    sentBytes += chunk.length;
    if (sentBytes > source.size) throw fileChangedError(name);
    if (outgoing.destroyed || outgoing.writableEnded) return;
    if (!outgoing.write(chunk)) await waitForDrain(outgoing);
  }
  if (sentBytes !== source.size) throw fileChangedError(name);
  outgoing.end();
}

/** Waits until the request drains, closes or fails. */
function waitForDrain(outgoing: ClientRequest): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      outgoing.off('drain', done).off('close', done).off('error', done);
      resolve();
    };
    outgoing.on('drain', done).on('close', done).on('error', done);
    if (outgoing.destroyed) done();
  });
}

function fileChangedError(name: string): QuorateError {
  return new QuorateError('file-invalid', `the file changed size during the upload to ${name}`, {
    hint: 'The server did not receive a complete file. Find the process that is writing to the file.',
  });
}
