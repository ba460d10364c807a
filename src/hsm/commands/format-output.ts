import type { EvaluatedHsmKey } from '../seal-keys.ts';

/** A slot as the vendors' tools show it, either way. */
export function formatSlotId(slot: bigint): string {
  return `${slot.toString()} (0x${slot.toString(16)})`;
}

/** What a device says of itself is anybody's text. */
export function replaceControlCharacters(text: string): string {
  return text.replace(/[\p{C}\u2028\u2029]/gu, '?');
}

export function hsmKeyToJson({
  label,
  id,
  type,
  key,
  publicKey,
  mechanisms,
  faults,
}: EvaluatedHsmKey): Record<string, unknown> {
  return {
    label,
    id,
    type,
    class: key.class,
    attributes: key.flags,
    ...(publicKey === undefined ? {} : { publicAttributes: publicKey.flags }),
    fitFor: mechanisms,
    faults: faults.map(({ severity, text }) => ({ severity, text })),
  };
}
