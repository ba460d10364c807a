/** States what a cluster without TLS in its pods exposes. */
export const POD_PLAINTEXT_NOTICE =
  'The pods have no TLS: shares and tokens pass in plaintext through kubectl, the Kubernetes API server and the node.';

/** Hints for pods, whose addresses the user does not configure. */
export const POD_ERROR_HINTS = {
  noTls: `${POD_PLAINTEXT_NOTICE} Enable TLS in the pods, or accept this: accept-plaintext: true under kubernetes in quorate.yaml, or quorate adopt --accept-plaintext.`,
  hasTls: 'Remove accept-plaintext, and specify the CA certificate: ca in quorate.yaml, or quorate adopt --ca FILE.',
  wrongName:
    "Specify a host name from the pod's certificate: server-name under kubernetes in quorate.yaml, or VAULT_TLS_SERVER_NAME for quorate adopt.",
  redirect: 'This pod is a standby. Run the command again without --peer, so that quorate finds the active pod.',
} as const;
