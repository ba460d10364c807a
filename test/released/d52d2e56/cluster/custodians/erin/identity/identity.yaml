name: Erin Example
pgp: 106A3E5E555993E935A20BFF905D9ADBC36D2817
ssh: SHA256:wN1mpu4kLLAyZVbjOGObrOg/aKDy+MWT6sCpBI0oP4w
protection: passphrase
