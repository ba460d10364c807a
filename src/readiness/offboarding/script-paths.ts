import { join } from 'node:path';
import type { Config } from '../../config/config.ts';
import type { Departure } from '../../config/readiness.ts';
import { slugifyPersonName } from '../../ceremony-protocol/scripts/common-fields.ts';

/* The scripts lie beside quorate.yaml, so that their relative paths, such as keys/ann.asc, need no change. */

const getScriptPath = ({ folder }: Config, { name }: Departure, task: string): string =>
  join(folder, `offboard-${slugifyPersonName(name)}-${task}.yaml`);

export const getRotationScriptPath = (config: Config, departure: Departure, seal: string): string =>
  getScriptPath(config, departure, `rotate-${seal.replaceAll('/', '+')}`);

export const getLoginScriptPath = (config: Config, departure: Departure, cluster: string): string =>
  getScriptPath(config, departure, `login-${cluster}`);
