/* A program's output as collectors store it. The syslog and CRI forms are those of rsyslog 8.2302 and conmon 2.1. */

const TIME = '2026-12-24T08:00:00.123456789+00:00';

function split(line: string, size: number): string[] {
  return line === ''
    ? ['']
    : Array.from({ length: Math.ceil(line.length / size) }, (_, i) => line.slice(i * size, (i + 1) * size));
}

const inParts =
  (size: number, wrap: (part: string, isLast: boolean) => string) =>
  (line: string): string =>
    split(line, size)
      .map((part, index, all) => wrap(part, index === all.length - 1))
      .join('\n');

const cri = inParts(8192, (part, isLast) => `${TIME} stdout ${isLast ? 'F' : 'P'} ${part}`);
const docker = inParts(16_384, (part, isLast) =>
  JSON.stringify({ log: isLast ? `${part}\n` : part, stream: 'stdout', time: TIME }),
);

export const WRAPPERS: Readonly<Record<string, (line: string) => string>> = {
  'a plain file': (line) => line,
  'a terminal': (line) => `${line}\r`,
  'syslog': (line) => `${TIME} vault-1 bao[71]: ${line}`,
  'traditional syslog': (line) => `Dec  4 08:00:00 vault-1 bao[71]: ${line}`,
  'RFC 5424': (line) => `<13>1 ${TIME} vault-1 bao 71 - [timeQuality tzKnown="1"] ${line}`,
  'journalctl -o json': inParts(49_152, (MESSAGE, isLast) =>
    JSON.stringify({ _STREAM_ID: 'a', MESSAGE, ...(isLast ? {} : { _LINE_BREAK: 'line-max' }) }),
  ),
  'journalctl -o json, as bytes': (line) => JSON.stringify({ MESSAGE: [...Buffer.from(line)] }),
  'Docker': docker,
  'docker compose logs': (line) => `\u001b[36mvault-1  | \u001b[0m${line}`,
  'CRI': cri,
  'kubectl logs --prefix --timestamps': (line) => `[pod/vault-0/vault] ${TIME} ${line}`,
  'Fluent Bit': (line) => JSON.stringify({ date: 1, stream: 'stdout', _p: 'F', log: line }),
  'Vector behind CRI': (line) =>
    cri(line)
      .split('\n')
      .map((message) => JSON.stringify({ file: '/var/log/pods/0.log', message }))
      .join('\n'),
};
