package identity

import (
	"context"
	"net/http"
)

// Route sends all requests to the providers of the present rules through a transport.
func (s *Service) Route(transport http.RoundTripper) {
	for _, p := range s.oauth.fetched() {
		p.client.Transport = transport
	}
}

// The helpers that the external tests share.
var (
	RSAKeys = rsaKeys
	SignRaw = signRaw
)

// AnnouncedIssuerAt reads the issuer from a provider's discovery document, through the given HTTP
// transport.
func AnnouncedIssuerAt(ctx context.Context, rules ProviderRules, transport http.RoundTripper) (string, error) {
	p := must(newProvider("", rules))
	p.client.Transport = transport
	d, err := p.document(ctx)
	return d.Issuer, err
}
