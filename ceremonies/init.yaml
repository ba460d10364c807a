# Initialises a new cluster. Edit, review and commit this file; then
#   quorate ceremony check THIS --live     compares it with the real cluster and changes nothing
#   quorate rehearse THIS                  runs it on a throwaway cluster on this machine
#   quorate ceremony run THIS
# Files are named relative to this one. A full fingerprint binds each key to what was reviewed.
ceremony: init
title: Initialisation of prod-eu
cluster: prod-eu                  # from quorate.yaml
# namespace: team/a               # creates this namespace, with a seal of its own, in a cluster that lives already
#                                 # (OpenBao). Leave out root-token, ceremony-login, remote-custodians and audit then

shares: 5                         # one for each custodian below
threshold: 3                      # how many of them together unseal

administrator:                    # runs quorate, holds no share
  name: Erin Example
  ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA0" }
custodians:
  - name: Alice Example
    pgp: { file: keys/alice.asc, fingerprint: 1111 1111 1111 1111 1111  1111 1111 1111 1111 1111 }
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA1" }
  - name: Bo Example
    pgp: { file: keys/bo.asc, fingerprint: 2222 2222 2222 2222 2222  2222 2222 2222 2222 2222 }
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA2" }
  - name: Chris Example
    pgp: { file: keys/chris.asc, fingerprint: 3333 3333 3333 3333 3333  3333 3333 3333 3333 3333 }
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA3" }
  - name: Dana Example
    pgp: { file: keys/dana.asc, fingerprint: 4444 4444 4444 4444 4444  4444 4444 4444 4444 4444 }
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA4" }
  - name: Eli Example
    pgp: { file: keys/eli.asc, fingerprint: 5555 5555 5555 5555 5555  5555 5555 5555 5555 5555 }
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA5" }
witnesses:                        # hold no other role
  - name: Wanda Example
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA6" }

# The first root token leaves the server encrypted to this key, and is revoked at the end.
root-token:
  pgp: { file: keys/erin.asc, fingerprint: 6666 6666 6666 6666 6666  6666 6666 6666 6666 6666 }

# What is written with the root token, in this order, each read back.
first-writes:
  # HashiCorp Vault needs this too. OpenBao has an audit stanza in the configuration of every peer instead.
  # - path: sys/audit/file
  #   data: { type: file, options: { file_path: /var/log/vault/audit.log } }
  - path: sys/auth/approle
    data: { type: approle }
  # Where ceremonies put their lock, so that only one runs at a time; version 2 has the check-and-set that it needs.
  - path: sys/mounts/quorate
    data: { type: kv, options: { version: "2" } }
  - path: sys/policies/acl/ceremony
    data:
      # What the ceremony login may do once no root token is left: start and cancel rotations and root token
      # generations (giving the shares is the custodians' part), and find, count and revoke tokens by accessor.
      # Remove nothing here: without it, nobody can administer an OpenBao cluster that has no root token.
      policy: |
        # New shares of the root key, or under an auto-unseal seal of the recovery key; and drills, which change nothing.
        path "sys/rotate/root/*" { capabilities = ["create", "read", "update", "delete"] }
        # The last repair of a rotation whose final write was torn: it makes the old shares live again, and issues none.
        path "sys/rotate/root" { capabilities = ["create", "update", "sudo"] }
        path "sys/rotate/recovery/*" { capabilities = ["create", "read", "update", "delete"] }
        # Root tokens by quorum.
        path "sys/generate-root-token/*" { capabilities = ["create", "read", "update", "delete"] }
        # The same on HashiCorp Vault.
        path "sys/rekey/*" { capabilities = ["create", "read", "update", "delete", "sudo"] }
        path "sys/rekey-recovery-key/*" { capabilities = ["create", "read", "update", "delete", "sudo"] }
        path "sys/generate-root/*" { capabilities = ["create", "read", "update", "delete", "sudo"] }
        # Root tokens are counted before and after, and stray ones are found and revoked, by accessor.
        path "auth/token/accessors" { capabilities = ["list", "sudo"] }
        path "auth/token/accessors/" { capabilities = ["list", "sudo"] }
        path "auth/token/lookup-accessor" { capabilities = ["create", "update"] }
        path "auth/token/revoke-accessor" { capabilities = ["create", "update", "sudo"] }
        # The ceremony lock: this entry and no other.
        path "quorate/data/ceremony-lock" { capabilities = ["create", "read", "update"] }
        # Health before a rotation: voters, failure tolerance, who was heard when.
        path "sys/storage/raft/autopilot/state" { capabilities = ["read"] }
        # The snapshot right before the last call of a rotation. It is as encrypted as the storage is.
        path "sys/storage/raft/snapshot" { capabilities = ["read"] }
        # Whether every audit device takes an entry.
        path "sys/audit" { capabilities = ["read", "sudo"] }
        path "sys/audit-hash/*" { capabilities = ["create", "update"] }
        # What a plan will change is shown before anybody gives a share: policies, mounts and auth methods, to read only.
        path "sys/policies/acl/*" { capabilities = ["read"] }
        path "sys/mounts/*" { capabilities = ["read"] }
        path "sys/auth/*" { capabilities = ["read", "sudo"] }
        # The keyring: its term, its automatic rotation, and a new term.
        path "sys/key-status" { capabilities = ["read"] }
        path "sys/rotate/keyring" { capabilities = ["create", "update", "sudo"] }
        path "sys/rotate/keyring/config" { capabilities = ["read"] }
        path "sys/rotate" { capabilities = ["create", "update", "sudo"] }
        path "sys/rotate/config" { capabilities = ["read"] }
        # A restart or a seal migration: the active node steps down after the standbys.
        path "sys/step-down" { capabilities = ["create", "update", "sudo"] }
        # Seals every peer. Take this out where only an operator with another login may.
        path "sys/seal" { capabilities = ["create", "update", "sudo"] }

  # Only for tickets that are issued by hand (quorate custodian ticket), as remote custodians of a namespace need.
  # Whoever has this could write anything into the policy of the tickets, and so give itself any right. Add it to the
  # policies of the ceremony login below, or give it to another login.
  - path: sys/policies/acl/ceremony-tickets
    data:
      policy: |
        path "sys/policies/acl/quorate-ticket-*" { capabilities = ["create", "read", "update", "delete"] }
        path "auth/token/roles" { capabilities = ["list"] }
        path "auth/token/roles/quorate-ticket-*" { capabilities = ["create", "read", "update", "delete"] }
        path "auth/token/create/quorate-ticket-*" { capabilities = ["create", "update"] }

# The login that remains. `approle` leaves a secret id in a new file of mode 0600; `userpass` asks for a password.
# At its end the init prints the lines that quorate.yaml needs for it.
ceremony-login:
  method: approle
  role: ceremony
  policies: [ceremony]
  secret-id-file: ceremony-login.secret-id

# Lets custodians take part in later ceremonies from their own machines, without logins. Writes the token role and
# policy quorate-custodian (submit a share; start or cancel nothing), and gives the ceremony login the policy
# ceremony-remote, which issues such tokens and no others. Keep the custodians' public keys in keys/.
remote-custodians: true

audit: required                   # `none` only for a lab

# Steps that only people can do, before a step of the ceremony: initialise, prove, unseal, roster, writes, audit,
# way-back, revoke. What is written down goes into the record.
people:
  - before: initialise
    say: All present say their name and role. Compare the script's hash with the one that was approved.
    record: [who is present, agreed time]
