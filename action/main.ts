import { annotate, runStep } from './github.ts';
import { Inputs } from './inputs.ts';
import { provideLaterSteps } from './later-steps.ts';
import { issueLease, revokeLease } from './lease.ts';
import { planStep } from './plan.ts';
import { findOrBuildQuorate } from './quorate.ts';
import { runScript } from './script.ts';

/* The main step. The runner starts it in a bare checkout, so this folder imports only Node's own modules. */

await runStep(async () => {
  const plan = planStep(new Inputs(process.env), (message) => {
    annotate('warning', message);
  });
  const program = findOrBuildQuorate();
  switch (plan.kind) {
    case 'script':
      return runScript(program, plan.args, plan.script);
    case 'lease':
      return issueLease(program, plan.args, plan.connection);
    case 'revoke':
      return revokeLease(program, plan.args, plan.lease);
    case 'later-steps':
      await provideLaterSteps(program, plan.args);
      return 0;
  }
});
