clusters:
  prod-eu:
    peers: [{ name: vault-1, address: https://vault-1.example:8200 }]
edge:
  prod-eu:
    proxies: [10.0.0.9]
    refuse:
      lists:
        reputation: { file: /var/lib/lists/firehol_level1.netset, oldest: 2d }
        crowdsec: { file: /var/lib/lists/crowdsec.json, oldest: 15m }
      countries: { database: /var/lib/GeoIP/GeoLite2-Country.mmdb, only: [DE, FR] } # or not: [...]
