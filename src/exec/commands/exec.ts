import { defineCommand } from '../../cli/command.ts';
import { runProgram } from '../../credentials/cli/run-program.ts';
import { buildExecRunReport } from '../../credentials/exec-run-report.ts';
import { execOptions } from './options.ts';
import { loadCredentialProviders } from './load-credential-providers.ts';
import { parseExecOptions } from './parse-options.ts';

/** `quorate exec --db ROLE --kv PATH -- CMD...`: provides credentials to a program for as long as it runs. */
export const command = defineCommand({
  arguments: [{ name: 'CMD', variadic: true, description: 'the program and its arguments, after --' }],
  options: execOptions,
  examples: [
    {
      command: "quorate exec --kv 'secret/app#password=DB_PASSWORD' -- ./server",
      text: 'sets DB_PASSWORD to the password field of a KV secret',
    },
    {
      command: 'quorate exec --cert web,common-name=app.internal --reload SIGHUP -- ./server',
      text: 'sets TLS_CERT_FILE, TLS_KEY_FILE and TLS_CA_FILE, and renews the files',
    },
    {
      command: 'quorate exec --ssh admin,principal=deploy -- ssh deploy@web.internal uptime',
      text: 'runs ssh with a signed key in a private ssh-agent, never on disk',
    },
    {
      command: 'quorate exec --transit payments -- ./server',
      text: 'the program gets a token in BAO_TOKEN that can use only this transit key',
    },
    {
      command: 'quorate exec --kubernetes deploy,namespace=apps -- kubectl apply -f app.yaml',
      text: 'runs kubectl with a service account that is removed afterwards',
    },
    {
      command: 'quorate exec --read rabbitmq/creds/app,prefix=AMQP_ -- ./worker',
      text: 'sets AMQP_USERNAME and AMQP_PASSWORD, and revokes the lease afterwards',
    },
    {
      command: 'quorate exec --db app-read --db reports,prefix=REPORTS_ -- ./export.sh',
      text: 'sets credentials for two databases: PGUSER..., and REPORTS_PGUSER...',
    },
    {
      command: 'quorate exec --env-file .env -- npm start',
      text: 'resolves references in .env, such as DB_PASSWORD=kv://secret/app/password',
    },
    {
      command: 'quorate exec --db app-read --kv secret/app --watch -- ./server',
      text: 'restarts the program when the secret changes or the database user expires',
    },
  ],
  async run(context, values, programArguments) {
    const spec = await parseExecOptions(context, values);
    const providers = await loadCredentialProviders(context, spec, values.watch === true);
    const { onExpiry, reloadSignal, plain } = spec;
    return runProgram(context, values, {
      command: programArguments,
      providers,
      plain,
      onExpiry,
      reloadSignal,
      receipt: buildExecRunReport,
    });
  },
});
