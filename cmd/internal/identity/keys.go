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
	keysMax         = 100 // of one provider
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
		"HMACSHA256": jose.HS256, "HMACSHA384": jose.HS384, "HMACSHA512": jose.HS512, "SHA256withRSA": jose.RS256, "SHA512withRSA": jose.RS512,
	}
)

// key verifies signatures.
type key struct {
	material   any       // a public key, or the bytes of a symmetric one
	declared   algorithm // "" if the key does not name one
	algorithms []algorithm
	digest     string // identifies the material
}

// keySet has keys by id. It is immutable.
type keySet map[string]*key

func newKey(material any, declared string) (*key, error) {
	k := &key{material: material, declared: cmp.Or(uaaAlgorithms[declared], algorithm(declared))}
	encoded, symmetric := material.([]byte)
	switch m := material.(type) {
	case *rsa.PublicKey:
		if k.algorithms = rsaAlgorithms; m.N.BitLen() > rsaBitsMax {
			return nil, fmt.Errorf("it has more than %d bits", rsaBitsMax)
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

// readKeys reads signing_keys.
func readKeys(values map[string]json.RawMessage) (keySet, error) {
	set := keySet{}
	for _, id := range slices.Sorted(maps.Keys(values)) {
		k, err := readKey(values[id])
		if err != nil {
			return nil, fmt.Errorf("signing key %.64q: %w", id, err)
		}
		set[id] = k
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
		reduced, _ := json.Marshal(bare) // strings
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
	set := keySet{}
	for _, value := range j.Keys {
		var head struct{ Kid, Use string }
		if json.Unmarshal(value, &head) != nil || head.Use != "" && head.Use != "sig" || len(head.Kid) > keyIDBytesMax {
			continue
		}
		if k, err := readKey(value); err == nil && !slices.Contains(hmacAlgorithms, k.algorithms[0]) {
			set[cmp.Or(head.Kid, defaultKeyID)] = k
		}
	}
	switch {
	case len(set) == 0:
		return nil, errors.New("the key set has no public signing key")
	case len(set) > keysMax:
		return nil, fmt.Errorf("the key set has more than %d keys", keysMax)
	}
	return set, nil
}

// encode returns public keys in a canonical form.
func (s keySet) encode() (j jwks) {
	for _, id := range slices.Sorted(maps.Keys(s)) {
		if text, err := json.Marshal(jose.JSONWebKey{Key: s[id].material, KeyID: id, Algorithm: string(s[id].declared)}); err == nil {
			j.Keys = append(j.Keys, text)
		}
	}
	return j
}

func (s keySet) equal(other keySet) bool {
	return maps.EqualFunc(s, other, func(a, b *key) bool { return a.digest == b.digest && a.declared == b.declared })
}
