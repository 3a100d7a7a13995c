package oidc

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"maps"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Audience is the audience of the provider's tokens.
const Audience = "rabbitmq"

// Claims are the payload of a token.
type Claims map[string]any

// Key signs tokens.
type Key struct {
	ID        string
	Algorithm jose.SignatureAlgorithm
	Private   any // a private key, or the bytes of a symmetric key
}

// NewKey returns a new key for RS256.
func NewKey(id string) Key {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return Key{id, jose.RS256, private}
}

func (k Key) private() jose.JSONWebKey {
	return jose.JSONWebKey{Key: k.Private, KeyID: k.ID, Algorithm: string(k.Algorithm), Use: "sig"}
}

// JWK returns the key that verifies this key's tokens.
func (k Key) JWK() jose.JSONWebKey {
	jwk := k.private()
	if _, symmetric := k.Private.([]byte); symmetric {
		return jwk
	}
	return jwk.Public()
}

// Sign returns a token. Unless claims say otherwise, it is for Audience and valid for an hour. A
// claim whose value is nil is left out.
func (k Key) Sign(claims Claims) string {
	all := Claims{"aud": Audience, "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	options := &jose.SignerOptions{}
	if k.ID != "" {
		options.WithHeader("kid", k.ID)
	}
	return must(must(must(jose.NewSigner(jose.SigningKey{Algorithm: k.Algorithm, Key: k.Private},
		options)).Sign(must(json.Marshal(all)))).CompactSerialize())
}

// must panics on an error, which only a mistake in a test can cause.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
