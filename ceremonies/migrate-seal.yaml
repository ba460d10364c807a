# Another seal for a running cluster, peer by peer: shares to an HSM or a key service, back, or between these. Edit,
# review and commit this file; then
#   quorate ceremony check THIS --live     compares it with the real cluster and changes nothing
#   quorate ceremony run THIS
# Standbys come first; the leader then steps down, and the new one puts the keys under the new seal. People edit each
# server's configuration and restart it when they are told to; quorate looks at what the server says of its seal then.
# Unseal shares become recovery shares, or back: the same shares, held by the same people.
# Another threshold of a quorate-kms seal, or other tokens while as many of the old ones stay as open it, is no migration:
# change its stanza on every peer, and restart one after the other, the leader last.
ceremony: migrate-seal
title: prod-eu moves to its HSM
cluster: prod-eu                  # from quorate.yaml, which also names the roster

from: shamir                      # as quorate status tells it
to: quorate-kms                   # as the new seal stanza is called: also transit, awskms, pkcs11 and others
# Printed when it is wanted, so that nobody types it from memory. No PIN, key or token in it: name a file or a variable.
stanza: |
  # all that `quorate hsm config` prints, with the stanza of the plugin
  seal "quorate-kms" {
  }
# try-seal: { token-file: seal.token }   # for to: transit. quorate has the new seal encrypt and decrypt beforehand
# old-stanza: |                   # where the present seal has one; it stays for a while, with disabled = "true"

administrator:
  name: Erin Example
  ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA0" }
witnesses:
  - name: Wanda Example
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA6" }

# From before anything is changed; what opened the cluster then opens it again.
snapshot:
  kept: on the encrypted disk of the ceremony laptop
  destroyed: a week later, by Erin Example with a witness

# Before a step of the ceremony: open, snapshot, standbys, step-down, rest, final, retire, unlock.
people:
  - before: open
    say: Each server can use the new seal, as quorate hsm doctor says there. Its key has a second copy, or a second HSM, and somebody has tried that.
    record: [how it was tried, where the second one is]
