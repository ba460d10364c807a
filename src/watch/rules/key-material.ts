import { type Advice, describeRequest, findingOf, type Rule } from '../rule.ts';
import type { KeyAction } from './api-table.ts';
import { createChangeSubjects } from './change-subjects.ts';
import { classify } from './classify.ts';

const ADVICE: Advice = {
  rule: 'key-material',
  severity: 'critical',
  why: 'An exported key or a signed CA certificate works without the server. Data that a deleted key encrypted cannot be read.',
  next: 'Find out who did this. If it was not planned, rotate an exported key, revoke a signed CA certificate, or restore a deleted key from a snapshot.',
  quiet: 3600,
};

const DESCRIPTIONS: Readonly<Record<string, string>> = {
  'export-key': 'key export',
  'delete-key': 'key deletion',
  'sign-ca': 'signing of a CA certificate',
} satisfies Record<KeyAction, string>;

/** Reports that a key or a CA leaves the server or is deleted, and refused attempts. */
export function keyMaterial(): Rule {
  const subjectFor = createChangeSubjects();
  return {
    see(entry, at, report) {
      const action = classify(entry);
      const description = DESCRIPTIONS[action];
      if (description === undefined) return;
      const what = `${description}: ${describeRequest(entry)}`;
      report(findingOf(ADVICE, entry, at, { subject: subjectFor(entry), what, labels: { action } }));
    },
  };
}
