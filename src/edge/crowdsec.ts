/*
 * The configuration with which CrowdSec reads the audit logs of OpenBao and HashiCorp Vault (tested with 1.4.6), and bans
 * addresses that guess credentials. Its decisions serve as a blocklist for `quorate edge refresh`.
 */

const PROGRAM = 'openbao';
const LOG_TYPE = 'openbao_audit';
const field = (path: string): string => `JsonExtract(evt.Line.Raw, "${path}")`;

/** The CrowdSec configuration files, by the names under which `quorate deploy haproxy` writes them. */
export const CROWDSEC_FILES: Readonly<Record<string, object>> = {
  'crowdsec-acquis.yaml': { filenames: ['/var/log/openbao/audit.log'], labels: { type: PROGRAM } },
  'crowdsec-parser.yaml': {
    name: 'quorate/openbao-audit',
    description: 'Audit logs of OpenBao and HashiCorp Vault (file device, JSON)',
    filter: `evt.Parsed.program == '${PROGRAM}'`,
    onsuccess: 'next_stage',
    statics: [
      { meta: 'log_type', value: LOG_TYPE },
      { meta: 'event', expression: field('type') },
      { meta: 'source_ip', expression: field('request.remote_address') },
      { meta: 'path', expression: field('request.path') },
      { meta: 'error', expression: field('error') },
      // A rejected secret ID is reported only in this field.
      { meta: 'refused', expression: field('response.data.error') },
      { target: 'evt.StrTime', expression: field('time') },
    ],
  },
  'crowdsec-scenario.yaml': {
    type: 'leaky',
    name: 'quorate/openbao-guessing',
    description: 'Many failed logins or denied requests from one IP address',
    filter: `evt.Meta.log_type == '${LOG_TYPE}' && evt.Meta.event == 'response' && (evt.Meta.error != '' || evt.Meta.refused != '') && evt.Meta.source_ip != ''`,
    groupby: 'evt.Meta.source_ip',
    capacity: 20,
    leakspeed: '3s',
    blackhole: '1m',
    labels: { service: PROGRAM, type: 'bruteforce', remediation: true },
  },
};
