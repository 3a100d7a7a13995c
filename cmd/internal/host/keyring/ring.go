package keyring

import (
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// format is the version of the keyring file's format.
const format = 1

// Stored is the content of a keyring file: the data keys, encrypted with a master key.
type Stored struct {
	Format int          `json:"format"`
	Master string       `json:"master_key"`    // id of the key that wraps all data keys
	Off    bool         `json:"off,omitempty"` // new files are plain
	Keys   []wrappedKey `json:"data_keys"`     // oldest first
}

type wrappedKey struct {
	Origin  string `json:"created_under"`
	Wrapped []byte `json:"wrapped"`
}

// Decode parses a keyring file without decrypting the data keys in it.
func Decode(text []byte) (s Stored, err error) {
	switch {
	case json.Unmarshal(text, &s) != nil:
		return s, errors.New("it is not valid JSON")
	case s.Format > format:
		return s, fmt.Errorf("it has format %d, and this version reads up to %d", s.Format, format)
	case s.Master == "" || len(s.Keys) == 0:
		return s, errors.New("it has no keys")
	}
	return s, nil
}

// Ring is a data directory's data keys. The zero Ring has none.
type Ring struct {
	master atrest.Key
	off    bool
	keys   []DataKey
}

// DataKey is a key from which the keys of files are derived.
type DataKey struct {
	atrest.Key
	// Origin is the id of the master key under which this data key was created. Whoever has that
	// master key and an old copy of the keyring file can recover this data key.
	Origin string
}

// ErrNoMaster means that none of the configured master keys is the one that encrypted the keyring.
var ErrNoMaster = errors.New("the master key is missing")

// Open unwraps the data keys. Errors: ErrNoMaster; the ring is damaged.
func (s Stored) Open(m Masters) (Ring, error) {
	i := slices.Index(m.IDs(), s.Master)
	if i < 0 {
		return Ring{}, ErrNoMaster
	}
	r := Ring{master: m.Keys[i], off: s.Off}
	for i, k := range s.Keys {
		secret, err := wrapper(r.master).Open(nil, nil, k.Wrapped, []byte(k.Origin))
		if err != nil || len(secret) != atrest.KeyBytes {
			return Ring{}, fmt.Errorf("data key %d does not pass authentication", i+1)
		}
		r.keys = append(r.keys, DataKey{atrest.KeyOf([atrest.KeyBytes]byte(secret)), k.Origin})
	}
	return r, nil
}

func wrapper(master atrest.Key) cipher.AEAD {
	aead, err := cipher.NewGCMWithRandomNonce(master.Cipher(nil, "understudy key wrapping"))
	if err != nil {
		panic(err) // it accepts every AES block
	}
	return aead
}

// Encode wraps the data keys, and returns the text for Decode.
func (r Ring) Encode() []byte {
	s := Stored{Format: format, Master: r.Master(), Off: r.off}
	for _, k := range r.keys {
		s.Keys = append(s.Keys, wrappedKey{k.Origin, wrapper(r.master).Seal(nil, nil, k.Secret(), []byte(k.Origin))})
	}
	text, _ := json.MarshalIndent(s, "", "  ") // strings and bytes always encode
	return append(text, '\n')
}

// Under returns the keyring updated for the given master keys. If the first master key is new, it
// wraps all data keys from now on, and a new data key is added.
func (r Ring) Under(m Masters) (next Ring, changed bool) {
	if r.IsZero() && !m.Encrypts() {
		return r, false
	}
	next = r
	next.off = !m.Encrypts()
	if len(m.Keys) > 0 && m.Keys[0].ID != r.master.ID {
		next.master = m.Keys[0]
		next.keys = append(slices.Clone(r.keys), DataKey{atrest.NewKey(), next.Master()})
	}
	return next, next.off != r.off || next.master.ID != r.master.ID
}

// IsZero reports whether the ring has no keys.
func (r Ring) IsZero() bool { return len(r.keys) == 0 }

// Master returns the id of the master key that wraps the ring, or "".
func (r Ring) Master() string {
	if r.master.IsZero() {
		return ""
	}
	return r.master.ID.String()
}

// Keys returns the data keys, oldest first.
func (r Ring) Keys() []DataKey { return r.keys }

// Current returns the key of new files, which is zero if they are plain.
func (r Ring) Current() atrest.Key {
	if r.off || r.IsZero() {
		return atrest.Key{}
	}
	return r.keys[len(r.keys)-1].Key
}

// Install gives a file system the ring's keys.
func (r Ring) Install(fs *atrest.FS) {
	all := make([]atrest.Key, len(r.keys))
	for i, k := range r.keys {
		all[i] = k.Key
	}
	fs.Use(r.Current(), all...)
}
