records: ceremonies
clusters:
  north:
    ca: north.ca.pem
    auth:
      method: token-file
      file: north.token
    peers:
      - name: north
        address: https://127.0.0.1:29802
  south:
    ca: south.ca.pem
    auth:
      method: token-file
      file: south.token
    peers:
      - name: south
        address: https://127.0.0.1:22266
wallets:
  treasury:
    threshold: 2
    public-key: 12b0ef580aaf6ee071f25a0dd4bc8c7d23bba9d25ea3c29536af5b83d0aa7ad9
    nodes:
      north:
        cluster: north
        region: frankfurt
        signing-key: ed25519:qUo6NRYdldAwG25/gUfTuLq3U/DXVTlBJm23jNh7I6I=
        auth:
          method: approle
          role-id: treasury-north
          secret-id-file: north.secret-id
        role:
          method: approle
          secret-id-uses: 0
          secret-id-ttl: 0s
        backup:
          threshold: 2
          copies:
            - folder: backups
              region: zurich
          custodians:
            - name: Anna
              pgp:
                file: keys/anna.asc
                fingerprint: 89A3AF4652BD364F9A0BD9FFEEEF28C93F40283A
              ssh:
                fingerprint: SHA256:PpW9p9rODvbUcX3+CmIgxYaQk6wtAM4/ysqMufXbG/o
            - name: Bert
              pgp:
                file: keys/bert.asc
                fingerprint: 1C606F61DC68591145564EA6003DE83764F6FBA4
              ssh:
                fingerprint: SHA256:Wcru+cJ6OTLMmUWZ3iV8gO3w3mlnsPLJj7UUZw6h8kM
            - name: Cora
              pgp:
                file: keys/cora.asc
                fingerprint: 3E32ED60904261340415EB9A6A774DF75B8DAFA1
              ssh:
                fingerprint: SHA256:Iz+jsT7hjA8QvuV5x9ygZK5yftfjpUe0TSS5KajDvrQ
        former-signing-keys:
          - key: ed25519:RFAG3NIaW0ccwQE0R/nUnIOEerHl5232f+cWNtCXtvs=
            last-epoch: 3
        tls-root: MIIB6zCCAZ2gAwIBAgIQX7Q+s7mMC2F3MEyylQqVNjAFBgMrZXAwHDEaMBgGA1UEAxMRbm9ydGggb2YgdHJlYXN1cnkwHhcNMjYxMjI4MDI1NjUxWhcNMzYxMjI1MDM1NjUxWjAcMRowGAYDVQQDExFub3J0aCBvZiB0cmVhc3VyeTAqMAUGAytlcAMhAKlKOjUWHZXQMBtuf4FH07i6t1Pw11U5QSZtt4zYeyOio4H0MIHxMBIGA1UdEwEB/wQIMAYBAf8CAQAwDgYDVR0PAQH/BAQDAgIEMIGrBgNVHR4BAf8EgaAwgZ2gaTAhgh9ub3J0aC50cmVhc3VyeS5xdW9yYXRlLmludGVybmFsMCGBH25vcnRoLnRyZWFzdXJ5LnF1b3JhdGUuaW50ZXJuYWwwIYYfbm9ydGgudHJlYXN1cnkucXVvcmF0ZS5pbnRlcm5hbKEwMAqHCAAAAAAAAAAAMCKHIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAMB0GA1UdDgQWBBT4pUAd5D5vrZ/FVFSW/ra1k/KKQzAFBgMrZXADQQDJMghTwLAorXuwYjn+jm0duIiBx5zuNW9HynWt3lTV51RuheUhiexebJ2lSTwxPbTSJwAu8s7CsUkDv0xleAAD
      south:
        cluster: south
        region: ohio
        signing-key: ed25519:MXxtI1chATGPNTiWe8xVEBeQK9sixU87/tHngBq2j1o=
        auth:
          method: approle
          role-id: treasury-south
          secret-id-file: south.secret-id
        role:
          method: approle
          secret-id-uses: 0
          secret-id-ttl: 0s
        backup:
          threshold: 2
          copies:
            - backups
          custodians:
            - name: Dora
              pgp:
                file: keys/dora.asc
                fingerprint: 0B9089FADA2D8B2F2EDEC5F981624E4BFA0DB245
              ssh:
                fingerprint: SHA256:gi048JT70aZHmQWOFDe1AbkPo1ilBQcbbCNkKSxLfPA
            - name: Emil
              pgp:
                file: keys/emil.asc
                fingerprint: 9FCD883CB6414371D905B0315AA536B2E2F3ABBD
              ssh:
                fingerprint: SHA256:gCigRZH1+E79XXDzuR9t9lQav+m9b5UqzF61eGHh1cU
        tls-root: MIIB6zCCAZ2gAwIBAgIQeJGCBfBwN8Re+uLCfLWF5zAFBgMrZXAwHDEaMBgGA1UEAxMRc291dGggb2YgdHJlYXN1cnkwHhcNMjYxMjI4MDI1NjUxWhcNMzYxMjI1MDM1NjUxWjAcMRowGAYDVQQDExFzb3V0aCBvZiB0cmVhc3VyeTAqMAUGAytlcAMhADF8bSNXIQExjzU4lnvMVRAXkCvbIsVPO/7R54Aato9ao4H0MIHxMBIGA1UdEwEB/wQIMAYBAf8CAQAwDgYDVR0PAQH/BAQDAgIEMIGrBgNVHR4BAf8EgaAwgZ2gaTAhgh9zb3V0aC50cmVhc3VyeS5xdW9yYXRlLmludGVybmFsMCGBH3NvdXRoLnRyZWFzdXJ5LnF1b3JhdGUuaW50ZXJuYWwwIYYfc291dGgudHJlYXN1cnkucXVvcmF0ZS5pbnRlcm5hbKEwMAqHCAAAAAAAAAAAMCKHIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAMB0GA1UdDgQWBBQn46XJMAcmH/Z8q3mSlCTGkPMinDAFBgMrZXADQQB4nn9rN/p5TwkYiKpUpf9B37vPr5Cy3Spw5E7upE1QLMvuzb57fwQD41BYjbtFHwmNDTczNa8cgZg2rFFei04O
  frost:
    threshold: 2
    backup: none
    nodes:
      north:
        cluster: north
        signing-key: ed25519:zHkXk+pnmXuxt3f//5IrIgp3ayekkZ85atDrp5DZO/8=
      south:
        cluster: south
        signing-key: ed25519:MH+KdGgPy4nLRqWvkj2yUsyx2HJrVut0O4Yb8Lb3+3M=
