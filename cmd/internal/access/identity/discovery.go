package identity

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

const (
	// discoveryInterval is the time for which the sign-ins of a node share the result of one request
	// for a provider's discovery document. Anybody can start a sign-in.
	discoveryInterval = 10 * time.Second
	// discoveryTimeout bounds the request for a provider's discovery document. The web UI waits 10 s
	// for an answer.
	discoveryTimeout = 8 * time.Second
)

// Discovery has the addresses of a provider. Those in the rules override the provider's own.
type Discovery struct {
	Issuer                string `json:"issuer"`
	AuthorizationEndpoint string `json:"authorization_endpoint"`
	TokenEndpoint         string `json:"token_endpoint"`
	EndSessionEndpoint    string `json:"end_session_endpoint"`
	JWKSURI               string `json:"jwks_uri"`
}

// document requests the provider's discovery document.
func (p *provider) document(ctx context.Context) (d Discovery, err error) {
	address, err := p.discoveryURL()
	if err != nil {
		return d, fmt.Errorf("issuer: %w", err)
	}
	err = p.get(ctx, address, &d)
	return d, err
}

// AnnouncedIssuer returns the issuer that a provider names in its discovery document, which is the
// iss of its tokens.
func AnnouncedIssuer(ctx context.Context, rules ProviderRules) (string, error) {
	p, err := newProvider("", rules)
	if err != nil {
		return "", err
	}
	d, err := p.document(ctx)
	return d.Issuer, err
}

// documentRequest is a request for a discovery document that sign-ins share.
type documentRequest struct {
	done chan struct{} // closed when the other fields are set

	document Discovery
	err      error
	ended    time.Time
}

// current reports whether a request is running, or has ended within discoveryInterval.
func (r *documentRequest) current() bool {
	select {
	case <-r.done:
		return time.Since(r.ended) < discoveryInterval
	default:
		return true
	}
}

// sharedDocument returns the provider's discovery document, which it requests at most once in
// discoveryInterval for all callers. The request does not end with ctx, because a caller that
// leaves must not fail the others.
func (p *provider) sharedDocument(ctx context.Context) (Discovery, error) {
	last := p.lastRequest.Load()
	next := &documentRequest{done: make(chan struct{})}
	if (last != nil && last.current()) || !p.lastRequest.CompareAndSwap(last, next) {
		shared := p.lastRequest.Load()
		<-shared.done
		return shared.document, shared.err
	}
	defer close(next.done)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discoveryTimeout)
	defer cancel()
	next.document, next.err = p.document(ctx)
	next.ended = time.Now()
	return next.document, next.err
}

// discover returns the addresses that a sign-in needs.
func (p *provider) discover(ctx context.Context) (d Discovery, err error) {
	_, undiscoverable := p.discoveryURL()
	if complete := p.AuthorizationEndpoint != "" && p.TokenEndpoint != "" && (p.JWKSURI != "" || undiscoverable != nil); !complete {
		d, err = p.sharedDocument(ctx)
	}
	return Discovery{
		Issuer:                cmp.Or(p.Issuer, d.Issuer),
		JWKSURI:               cmp.Or(p.JWKSURI, d.JWKSURI),
		TokenEndpoint:         cmp.Or(p.TokenEndpoint, d.TokenEndpoint),
		AuthorizationEndpoint: cmp.Or(p.AuthorizationEndpoint, d.AuthorizationEndpoint),
		EndSessionEndpoint:    cmp.Or(p.EndSessionEndpoint, d.EndSessionEndpoint),
	}, err
}
