package identity

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

const (
	keysMax         = 100  // per provider
	rsaBitsMin      = 2048 // as RFC 7518 requires
	rsaBitsMax      = 8192
	symmetricKeyMin = 32 // bytes, as RFC 7518 requires for HS256
	defaultKeyID    = "default"
	keyIDBytesMax   = 255
)

var errPrivateKey = errors.New("it is a private key: give only the public key")

type algorithm = jose.SignatureAlgorithm

var (
	rsaAlgorithms  = []algorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}
	hmacAlgorithms = []algorithm{jose.HS256, jose.HS384, jose.HS512}
	algorithms     = slices.Concat(rsaAlgorithms, []algorithm{jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}, hmacAlgorithms)

	// uaaAlgorithms are the names that Cloud Foundry's UAA gives algorithms in its keys.
	uaaAlgorithms = map[string]algorithm{
		"HMACSHA256":    jose.HS256,
		"HMACSHA384":    jose.HS384,
		"HMACSHA512":    jose.HS512,
		"SHA256withRSA": jose.RS256,
		"SHA512withRSA": jose.RS512,
	}
)

// key verifies signatures.
type key struct {
	material   any       // a public key, or the bytes of a symmetric one
	declared   algorithm // "" if the key does not name one
	algorithms []algorithm
	digest     string // identifies the material
	// fault says why the key verifies no token, or is nil. Such a key is kept, so that it does not
	// invalidate stored rules, and its tokens are refused with the reason.
	fault error
}

func (k *key) equal(other *key) bool { return k.digest == other.digest && k.declared == other.declared }

// keySet has keys by id. A provider may give one id to several keys, or list one key once for each
// algorithm. It is immutable.
type keySet map[string][]*key

// suits reports whether any of the keys can verify signatures of the given algorithm.
func suits(keys []*key, alg algorithm) bool {
	return slices.ContainsFunc(keys, func(k *key) bool { return slices.Contains(k.algorithms, alg) })
}

// verifies reports whether the members use and key_ops of a JSON Web Key allow it to verify.
func verifies(value json.RawMessage) bool {
	var jwk claims
	_ = json.Unmarshal(value, &jwk) // a PEM text has no members
	use := jwk.text("use")
	return (use == "" || use == "sig") && (jwk["key_ops"] == nil || slices.Contains(words(jwk["key_ops"]), "verify"))
}

func newKey(material any, declared string) (*key, error) {
	k := &key{material: material, declared: cmp.Or(uaaAlgorithms[declared], algorithm(declared))}
	encoded, symmetric := material.([]byte)
	switch m := material.(type) {
	case *rsa.PublicKey:
		if k.algorithms = rsaAlgorithms; m.N.BitLen() > rsaBitsMax {
			return nil, fmt.Errorf("it has more than %d bits", rsaBitsMax)
		}
		if bits := m.N.BitLen(); bits < rsaBitsMin {
			k.fault = fmt.Errorf("it has %d bits: replace it with an RSA key of at least %d", bits, rsaBitsMin)
		}
	case *ecdsa.PublicKey:
		k.algorithms = []algorithm{map[int]algorithm{256: jose.ES256, 384: jose.ES384, 521: jose.ES512}[m.Params().BitSize]}
	case ed25519.PublicKey:
		k.algorithms = []algorithm{jose.EdDSA}
	case []byte:
		if k.algorithms = hmacAlgorithms; len(m) < symmetricKeyMin {
			return nil, fmt.Errorf("a symmetric key needs at least %d bytes", symmetricKeyMin)
		}
	default:
		return nil, errPrivateKey
	}
	if k.declared != "" {
		if !slices.Contains(k.algorithms, k.declared) {
			return nil, fmt.Errorf("its algorithm %.32q does not suit its type", declared)
		}
		k.algorithms = []algorithm{k.declared}
	}
	if !symmetric {
		var err error
		if encoded, err = x509.MarshalPKIXPublicKey(material); err != nil {
			return nil, errors.New("it is not a valid public key")
		}
	}
	sum := sha256.Sum256(encoded)
	k.digest = hex.EncodeToString(sum[:16])
	return k, nil
}

// readKeys parses the keys that the OAuth 2 rules list under signing_keys.
func readKeys(values map[string]json.RawMessage) (keySet, error) {
	set := keySet{}
	for _, id := range slices.Sorted(maps.Keys(values)) {
		k, err := readKey(values[id])
		if err != nil {
			return nil, fmt.Errorf("signing key %.64q: %w", id, err)
		}
		if !verifies(values[id]) {
			k.fault = errors.New("its use or key_ops does not allow it to verify signatures: give a signing key")
		}
		set[id] = []*key{k}
	}
	return set, nil
}

// readKey reads a PEM text, a JSON Web Key, or one of UAA's forms. Its errors quote no part of it.
func readKey(value json.RawMessage) (*key, error) {
	var text string
	if json.Unmarshal(value, &text) == nil {
		return readPEM(text, "")
	}
	var head struct{ Kty, Type, Alg, Value, N, D string }
	if json.Unmarshal(value, &head) != nil {
		return nil, errors.New("expected the text of a PEM file, or a JSON Web Key")
	}
	switch {
	case head.D != "" || strings.Contains(head.Value, "PRIVATE KEY"):
		return nil, errPrivateKey
	case head.Kty == "MAC":
		return newKey([]byte(head.Value), head.Alg)
	case head.Type == "pem", head.Kty == "RSA" && head.N == "":
		return readPEM(head.Value, head.Alg)
	}
	// Certificates are left out: they are not needed, and some providers' digests are malformed.
	var bare struct {
		Kty string `json:"kty"`
		Crv string `json:"crv,omitempty"`
		N   string `json:"n,omitempty"`
		E   string `json:"e,omitempty"`
		X   string `json:"x,omitempty"`
		Y   string `json:"y,omitempty"`
		K   string `json:"k,omitempty"`
	}
	var jwk jose.JSONWebKey
	err := json.Unmarshal(value, &bare)
	if err == nil {
		for _, field := range []*string{&bare.N, &bare.E, &bare.X, &bare.Y, &bare.K} {
			*field = toRawURL.Replace(*field)
		}
		reduced, _ := json.Marshal(bare) // strings always encode
		err = jwk.UnmarshalJSON(reduced)
	}
	if err != nil {
		return nil, errors.New("it is not a valid JSON Web Key of the type RSA, EC, OKP or oct")
	}
	return newKey(jwk.Key, head.Alg)
}

// toRawURL converts the base64 that some providers use to the one that RFC 7515 requires.
var toRawURL = strings.NewReplacer("+", "-", "/", "_", "=", "")

func readPEM(text, declared string) (*key, error) {
	block, _ := pem.Decode([]byte(text))
	switch {
	case strings.Contains(text, "PRIVATE KEY"):
		return nil, errPrivateKey
	case block == nil:
		return nil, errors.New("expected the text of a PEM file, not its path")
	}
	if public, err := x509.ParsePKIXPublicKey(block.Bytes); err == nil {
		return newKey(public, declared)
	}
	if public, err := x509.ParsePKCS1PublicKey(block.Bytes); err == nil {
		return newKey(public, declared)
	}
	if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
		return newKey(cert.PublicKey, declared)
	}
	return nil, errors.New("the PEM text is neither a public key nor a certificate")
}

// jwks is a JSON Web Key Set.
type jwks struct {
	Keys []json.RawMessage `json:"keys"`
}

// publicKeys returns the public signing keys of a set. It skips all others, as RFC 7517 asks.
func (j jwks) publicKeys() (keySet, error) {
	set, count := keySet{}, 0
	for _, value := range j.Keys {
		var head struct{ Kid string }
		if json.Unmarshal(value, &head) != nil || !verifies(value) || len(head.Kid) > keyIDBytesMax {
			continue
		}
		k, err := readKey(value)
		if err != nil || slices.Contains(hmacAlgorithms, k.algorithms[0]) {
			continue
		}
		id := cmp.Or(head.Kid, defaultKeyID)
		count -= len(set[id])
		set[id] = append(slices.DeleteFunc(set[id], k.equal), k)
		count += len(set[id])
		if count > keysMax {
			return nil, fmt.Errorf("the key set has more than %d keys", keysMax)
		}
	}
	if count == 0 {
		return nil, errors.New("the key set has no public signing key")
	}
	return set, nil
}

// encode returns public keys in the order of their ids. Keys with the same id keep the provider's
// order.
func (s keySet) encode() (j jwks) {
	for _, id := range slices.Sorted(maps.Keys(s)) {
		for _, k := range s[id] {
			if text, err := json.Marshal(jose.JSONWebKey{Key: k.material, KeyID: id, Algorithm: string(k.declared)}); err == nil {
				j.Keys = append(j.Keys, text)
			}
		}
	}
	return j
}

// equal reports whether two sets have the same keys, in any order.
func (s keySet) equal(other keySet) bool {
	return maps.EqualFunc(s, other, func(a, b []*key) bool {
		return len(a) == len(b) && !slices.ContainsFunc(a, func(k *key) bool { return !slices.ContainsFunc(b, k.equal) })
	})
}
