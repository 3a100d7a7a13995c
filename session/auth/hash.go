package auth

import (
	"bytes"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash"
	"slices"
	"strings"
)

// The password hash algorithms, as hashing_algorithm names them. A RabbitMQ hash is the base64 of a
// 4-byte salt and the digest of salt and password. Such hashes are cheap to brute-force, and are
// accepted so that definitions can be imported.
const (
	AlgorithmSHA256 = "rabbit_password_hashing_sha256"
	AlgorithmSHA512 = "rabbit_password_hashing_sha512"
	AlgorithmMD5    = "rabbit_password_hashing_md5"
	// AlgorithmSlow is for passwords that are set here: the base64 of the count of iterations (4
	// bytes, big endian), a salt of 16 bytes and PBKDF2-HMAC-SHA-512 of the password's SHA-512.
	AlgorithmSlow = "understudy_password_hashing_pbkdf2_sha512"
)

const (
	saltBytes     = 4 // salt length of RabbitMQ's hashes
	slowSaltBytes = 16
	slowKeyBytes  = 32
	slowHeadBytes = 4 + slowSaltBytes
	// iterations is the PBKDF2 cost, about 7 ms of CPU time. Databases use the same for logins of
	// programs (MongoDB's SCRAM-SHA-256). After a failover all users log in at once, at nodes with
	// empty caches. With the 210,000 that OWASP advises for people, a thousand users would wait for
	// minutes.
	iterations = 15_000
	// iterationsMax limits the cost of verifying an imported hash to about 1 s.
	iterationsMax = 2_100_000
)

// HashPassword returns an AlgorithmSHA256 hash with a random salt. For a blank password it returns
// "", which never matches.
func HashPassword(password string) string { return Hash(AlgorithmSHA256, password) }

// Hash is like HashPassword, for any algorithm. An unknown one counts as AlgorithmSlow.
func Hash(algorithm, password string) string {
	h := digests(algorithm)
	if h == nil || password == "" {
		return HashSlowly(password)
	}
	salt := random(saltBytes)
	return base64.StdEncoding.EncodeToString(append(salt, digest(h, salt, password)...))
}

// HashSlowly makes a hash of AlgorithmSlow with a random salt; "" for a blank password.
func HashSlowly(password string) string { return hashSlowly(password, iterations) }

func hashSlowly(password string, rounds int) string {
	if password == "" {
		return ""
	}
	salt := random(slowSaltBytes)
	return slowHash(rounds, salt, derive(password, salt, rounds))
}

// decoyHash returns a slow hash that no password matches. Verifying it takes as long as verifying a
// real hash with the same rounds.
func decoyHash(rounds int) string {
	return slowHash(rounds, random(slowSaltBytes), random(slowKeyBytes))
}

func slowHash(rounds int, salt, key []byte) string {
	return base64.StdEncoding.EncodeToString(slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(rounds)), salt, key))
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never fails: see crypto/rand
	return b
}

func derive(password string, salt []byte, rounds int) []byte {
	whole := sha512.Sum512([]byte(password)) // HMAC alone would ignore a password's trailing NULs
	key, err := pbkdf2.Key(sha512.New, string(whole[:]), salt, rounds, slowKeyBytes)
	if err != nil { // only for key and salt sizes that this package does not use
		return nil
	}
	return key
}

// digests returns the hash function of a RabbitMQ algorithm, or nil for any other. The empty name
// means RabbitMQ's default.
func digests(algorithm string) hash.Hash {
	switch algorithm {
	case "", AlgorithmSHA256:
		return sha256.New()
	case AlgorithmSHA512:
		return sha512.New()
	case AlgorithmMD5:
		return md5.New()
	}
	return nil
}

// Verify reports whether password matches hash, comparing in constant time. A malformed hash, an
// unknown algorithm or a blank password never matches.
func Verify(hash, algorithm, password string) bool {
	raw, err := base64.StdEncoding.DecodeString(hash)
	if err != nil || hash == "" || password == "" || CheckHash(hash, algorithm) != nil {
		return false
	}
	if algorithm == AlgorithmSlow {
		rounds := int(binary.BigEndian.Uint32(raw))
		salt := raw[4:slowHeadBytes]
		want := raw[slowHeadBytes:]
		return subtle.ConstantTimeCompare(derive(password, salt, rounds), want) == 1
	}
	salt, want := raw[:saltBytes], raw[saltBytes:]
	return subtle.ConstantTimeCompare(digest(digests(algorithm), salt, password), want) == 1
}

// CheckHash returns an error if an imported hash is malformed. An empty hash is valid, and matches
// no password.
func CheckHash(hash, algorithm string) error {
	size := saltBytes
	if h := digests(algorithm); h != nil {
		size += h.Size()
	} else if algorithm == AlgorithmSlow {
		size = slowHeadBytes + slowKeyBytes
	} else {
		return fmt.Errorf("unknown hashing algorithm %.64q; use one of %s", algorithm,
			strings.Join([]string{AlgorithmSHA256, AlgorithmSHA512, AlgorithmMD5}, ", "))
	}
	if hash == "" {
		return nil
	}
	raw, err := base64.StdEncoding.DecodeString(hash)
	if err != nil || len(raw) != size {
		return fmt.Errorf("password hash is not the base64 of %d bytes", size)
	}
	if n := binary.BigEndian.Uint32(raw); algorithm == AlgorithmSlow && (n == 0 || n > iterationsMax) {
		return fmt.Errorf("password hash has %d iterations, 1 to %d are allowed", n, iterationsMax)
	}
	return nil
}

func digest(h hash.Hash, salt []byte, password string) []byte {
	h.Write(salt)
	h.Write([]byte(password))
	return h.Sum(nil)
}

// cacheKey returns the key of a hash and a password in the cache of verified logins. Without the
// secret, the key reveals nothing about the password.
func cacheKey(secret []byte, hash, password string) [sha256.Size]byte {
	return sha256.Sum256(bytes.Join([][]byte{
		secret, binary.BigEndian.AppendUint64(nil, uint64(len(hash))), []byte(hash), []byte(password),
	}, nil))
}
