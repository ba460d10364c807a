// An implementation of docs/format-keyring.md with Go's standard library. It shares no code with quorate/node.
// It reads a handover and a list of requests from standard input, and prints the results.
package main

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"unicode/utf8"
)

type handover struct {
	Node    string
	Keyring struct {
		Name    string
		Current uint32
		Keys    []struct {
			Version  uint32
			Imported bool
			Key      []byte
		}
	}
}

// A request with Sealed opens it. Any other seals Plaintext, by default with the current version and a random nonce.
type request struct {
	KeyID, Plaintext, Nonce string
	Sealed                  *string
	Version                 uint32
}

func readVersion(record []byte) uint32 {
	if len(record) < 33 || record[0] != 1 {
		return 0
	}
	return binary.BigEndian.Uint32(record[1:5])
}

func (h handover) prepare(version uint32, keyID string) (aead cipher.AEAD, header, associated []byte, err error) {
	for _, entry := range h.Keyring.Keys {
		if entry.Version != version {
			continue
		}
		if len(keyID) < 1 || len(keyID) > 1024 || !utf8.ValidString(keyID) {
			return nil, nil, nil, errors.New("key-id-invalid")
		}
		if entry.Imported {
			return nil, nil, nil, errors.New("key-version-imported")
		}
		header = binary.BigEndian.AppendUint32([]byte{1}, version)
		associated = append([]byte("quorate-sealed/1"), header...)
		for _, text := range []string{h.Keyring.Name, h.Node, keyID} {
			associated = append(binary.BigEndian.AppendUint16(associated, uint16(len(text))), text...)
		}
		return must(cipher.NewGCM(must(aes.NewCipher(entry.Key)))), header, associated, nil
	}
	return nil, nil, nil, errors.New("key-version-missing")
}

func (h handover) open(keyID string, record []byte) map[string]string {
	version := readVersion(record)
	if version == 0 {
		return map[string]string{"error": "record-invalid"}
	}
	aead, _, associated, err := h.prepare(version, keyID)
	if err != nil {
		return map[string]string{"error": err.Error()}
	}
	plaintext, err := aead.Open(nil, record[5:17], record[17:], associated)
	if err != nil {
		return map[string]string{"error": "record-rejected"}
	}
	return map[string]string{"plaintext": hex.EncodeToString(plaintext)}
}

func (h handover) seal(r request) map[string]string {
	nonce := must(hex.DecodeString(r.Nonce))
	if r.Version == 0 {
		r.Version, nonce = h.Keyring.Current, make([]byte, 12)
		must(rand.Read(nonce))
	}
	aead, header, associated, err := h.prepare(r.Version, r.KeyID)
	if err != nil {
		return map[string]string{"error": err.Error()}
	}
	record := aead.Seal(append(header, nonce...), nonce, must(hex.DecodeString(r.Plaintext)), associated)
	return map[string]string{"associatedData": hex.EncodeToString(associated), "sealed": hex.EncodeToString(record)}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	var input struct {
		Handover handover
		Requests []request
	}
	must(0, json.NewDecoder(os.Stdin).Decode(&input))
	results, records, unreadable := []map[string]string{}, map[uint32]int{}, 0
	for _, r := range input.Requests {
		if r.Sealed == nil {
			results = append(results, input.Handover.seal(r))
			continue
		}
		record := must(hex.DecodeString(*r.Sealed))
		results = append(results, input.Handover.open(r.KeyID, record))
		if version := readVersion(record); version == 0 {
			unreadable++
		} else {
			records[version]++
		}
	}
	usage := map[string]any{"records": records, "unreadable": unreadable}
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{"results": results, "usage": usage}))
}
