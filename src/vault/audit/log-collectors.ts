import { isRecord } from '../responses/field-reader.ts';

/* The formats in which container runtimes, journald, syslog and log shippers store a program's output. */

type Fields = Readonly<Record<string, unknown>>;

/** A line of the program's output, as a collector stored it. */
export interface LogCollectorLine {
  /** Null where the collector left the text out, as `journalctl -o json` does with long lines unless it gets `--all`. */
  readonly content: string | Fields | null;
  /** Set on each part of a long line but the last. */
  readonly isPartial: boolean;
  /** The parts of one line have the same stream; other streams may write in between. */
  readonly stream: string;
}

const CRI_PREFIX = /^\d{4}-\d\d-\d\dT\S{8,40} (stdout|stderr) ([PF])(?: |$)/;

/** Reads a line that containerd, CRI-O or Podman wrote. */
export function unwrapCriLogLine(line: string): LogCollectorLine | undefined {
  const [prefix, stream = '', tag] = CRI_PREFIX.exec(line) ?? [];
  return prefix === undefined ? undefined : { content: line.slice(prefix.length), isPartial: tag === 'P', stream };
}

/** The field that holds the line: Docker and Fluent Bit, journald, Vector and Filebeat, Loki, Google Cloud, rsyslog, Splunk. */
const CONTENT_FIELDS = ['log', 'MESSAGE', 'message', 'line', 'textPayload', 'jsonPayload', 'msg', 'event'];
const DOCKER_PART_BYTES = 16_384;
/** Docker cuts inside a character, and writes a replacement character of three bytes for each remaining byte. */
const DOCKER_PART_SLACK_BYTES = 12;

/** Reads a JSON object in which a collector has wrapped a line. */
export function unwrapJsonLogLine(wrapper: Fields): LogCollectorLine | undefined {
  const field = CONTENT_FIELDS.find((name) => wrapper[name] !== undefined);
  if (field === undefined) return undefined;
  const content = decodeContent(wrapper[field]);
  const isPartial =
    wrapper['_LINE_BREAK'] === 'line-max' ||
    wrapper['CONTAINER_PARTIAL_MESSAGE'] === 'true' ||
    (wrapper['logtag'] ?? wrapper['_p']) === 'P' ||
    (field === 'log' && typeof content === 'string' && isDockerPart(content));
  const stream = wrapper['stream'] ?? wrapper['_STREAM_ID'] ?? wrapper['PRIORITY'];
  return { content, isPartial, stream: typeof stream === 'string' ? stream : '' };
}

function decodeContent(value: unknown): LogCollectorLine['content'] {
  if (typeof value === 'string' || isRecord(value)) return value;
  // journalctl prints text with control characters as a list of bytes.
  return Array.isArray(value) && value.every((byte) => typeof byte === 'number') ? Buffer.from(value).toString() : null;
}

/** A missing line feed is not enough: log shippers use the same field, and remove the line feed. */
function isDockerPart(content: string): boolean {
  if (content.endsWith('\n')) return false;
  const excess = Buffer.byteLength(content) - DOCKER_PART_BYTES;
  return excess >= 0 && excess <= DOCKER_PART_SLACK_BYTES;
}

/** The start of a line of syslog (RFC 3164 and 5424), `journalctl`, or `kubectl logs` with `--prefix` or `--timestamps`. */
const TEXT_PREFIX =
  /^(?:\d+ )?(?:<\d{1,3}>(?:1 )?)?(?:\d{4}-\d\d-\d\d[T ]\d\d:\d\d|[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d |\[pod\/)|^-- (?:Boot|Reboot|Journal|Logs|No entries)/;

export const hasLogCollectorPrefix = (line: string): boolean => TEXT_PREFIX.test(line);

const LOSS_NOTICE =
  /Suppressed \d+ messages from|messages lost due to rate-limiting|to drop messages due to rate-limiting|\[[\d.]+[BKMG] blob data\]/;

/** Whether journald or rsyslog reports that it dropped or hid messages. */
export const isSyslogDroppedMessagesNotice = (line: string): boolean => LOSS_NOTICE.test(line);
