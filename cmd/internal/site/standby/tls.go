package standby

import (
	"crypto/tls"
	"log/slog"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
)

// linkServerTLS returns the link port's TLS configuration, or nil for none. With a CA, standbys
// must present a client certificate.
func (s *Site) linkServerTLS() (*tls.Config, error) {
	files := certs.Files{Cert: s.cfg.LinkTLSCert, Key: s.cfg.LinkTLSKey, CA: s.cfg.LinkTLSCA}
	switch {
	case files.Cert == "":
		return nil, nil
	case files.CA == "":
		return certs.Server(files, s.log)
	}
	return certs.Mutual(files, s.log)
}

// linkClientTLS returns the TLS configuration for connections to the primary, or nil for none.
func linkClientTLS(primary startup.Primary, keys *pairing.Keyring, logger *slog.Logger) (*tls.Config, error) {
	if keys.Applies(primary) {
		return keys.ClientTLS(), nil
	}
	return ClientTLS(primary.TLS, logger)
}

// ClientTLS returns the TLS configuration for connections to a link port, or nil without a CA.
func ClientTLS(files certs.Files, logger *slog.Logger) (*tls.Config, error) {
	switch {
	case files.CA == "":
		return nil, nil
	case files.Cert == "":
		return certs.Client(files.CA, logger)
	}
	return certs.Mutual(files, logger)
}
