clusters:
  prod: { peers: [{ name: one, address: http://127.0.0.1:18400 }] }
records: ceremonies
