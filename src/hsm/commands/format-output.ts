import type { EvaluatedHsmKey } from '../seal-keys.ts';

/** Formats a slot ID in decimal and hexadecimal, because vendors' tools use either. */
export function formatSlotId(slot: bigint): string {
  return `${slot.toString()} (0x${slot.toString(16)})`;
}

/** Sanitises untrusted text from a device. */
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
