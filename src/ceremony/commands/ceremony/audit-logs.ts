import { dirname, resolve } from 'node:path';
import type { ClusterChoice } from '../../../cli/connect-cluster.ts';
import type { Context } from '../../../cli/context.ts';
import { logIn } from '../../../cli/log-in.ts';
import { openNamedLogs } from '../../../vault/audit/read.ts';
import { RecordedCeremonies } from '../../record/audit/ceremonies.ts';
import { type AuditResult, verifyAudit } from '../../record/audit/verify.ts';
import type { RecordPlace } from '../../record/folder.ts';
import { readRecord } from '../../record/read.ts';
import { askAuditHashes } from '../../../vault/audit/hashes.ts';

/**
 * Compares a record with audit logs. The records beside it may explain what else is in them. Where a cluster or a login is
 * named, it is asked for what the record does not say.
 * @throws QuorateError as `verifyAudit`, and as `logIn`.
 */
export async function compareWithLogs(
  context: Context,
  choice: ClusterChoice,
  { folder, record }: RecordPlace,
  logs: readonly string[],
): Promise<AuditResult> {
  const { signal, output } = context;
  const { lines } = await readRecord(record);
  const asks = [choice.cluster, choice.address, choice.login, choice.peer].some((one) => one !== undefined);
  const login = asks ? await logIn(context, choice, { unchecked: false }) : undefined;
  try {
    return await output.progress('reading the audit logs', () =>
      verifyAudit({
        lines,
        logs: openNamedLogs(logs, context),
        others: async () => {
          const beside = new RecordedCeremonies(dirname(resolve(folder)));
          await beside.refresh();
          const [own] = lines;
          return beside.all().filter(({ id }) => own?.event !== 'ceremony.opened' || id !== own.id);
        },
        signal,
        ...(login === undefined ? {} : { ask: (text: string) => askAuditHashes(login.session, text) }),
      }),
    );
  } finally {
    login?.session.close();
  }
}
