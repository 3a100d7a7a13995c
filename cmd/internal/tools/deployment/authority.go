package deployment

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// This file gives each target a certificate: of a generated CA, or one that the operator provides. The directory's ca.crt
// and ca.key have the CA in force in both cases, so either kind changes only by a rotation.

// providedKey is the content of ca.key for the operator's own CA.
const providedKey = "# The CA is your own, so its key is not here.\n"

// authority is the CA in force.
type authority struct {
	certificates []byte
	signer       tls.Certificate // zero for the operator's own
	isDescribed  bool            // otherwise the description already has its successor
}

func (w *writer) keepAuthority() (err error) {
	provided, err := w.readProvidedAuthority()
	if err != nil {
		return fmt.Errorf("--certificates: %w", err)
	}
	keys := w.rotated("ca", "ca.key", func() ([]byte, error) {
		if provided != nil {
			return []byte(providedKey), nil
		}
		return newKey()
	})
	nextKey := w.files[rotationFile("ca.key", "new")]
	w.shared["ca.crt"] = w.rotated("ca", "ca.crt", func() ([]byte, error) {
		switch {
		case provided != nil:
			return provided, nil
		case nextKey != nil:
			return newAuthority(nextKey, w.now)
		}
		return newAuthority(keys, w.now)
	})
	if w.err != nil {
		return w.err
	}
	describes := func(certificates, key []byte) bool {
		if provided == nil {
			return string(key) != providedKey
		}
		return bytes.Equal(joined(certificates), joined(provided))
	}
	a, key := &w.authority, w.inUse("ca", "ca.key", keys)
	a.certificates = w.inUse("ca", "ca.crt", w.shared["ca.crt"])
	a.isDescribed = describes(a.certificates, key)
	if string(key) != providedKey {
		a.signer, err = tls.X509KeyPair(a.certificates, key)
		w.fail("ca.key", err)
	}
	if w.err != nil {
		return w.err
	}
	return w.checkAuthority(describes(w.files[rotationFile("ca.crt", "new")], nextKey))
}

func (w *writer) readProvidedAuthority() ([]byte, error) {
	switch filepath.Clean(w.certificates) {
	case ".": // it is not given
		return nil, nil
	case w.path:
		return nil, errors.New("the deployment's directory has a ca.crt of its own: choose another")
	}
	return readAuthority(filepath.Join(w.certificates, "ca.crt"))
}

// checkAuthority refuses a description whose CA the clients do not trust yet, or no longer.
func (w *writer) checkAuthority(describesNext bool) error {
	switch step, isDescribed := w.rotating["ca"], w.authority.isDescribed; {
	case step == stepAdd && w.record.Rotating["ca"] == "" && isDescribed && w.certificates != "":
		return errors.New("--rotate: --certificates has the CA in force: put the new one there, or remove that key for a generated one")
	case isDescribed, step == stepAdd && describesNext:
		return nil
	case step == stepAdd || step == stepUse:
		return errors.New("--certificates has changed since the rotation of the CA began: undo that, and first remove ca from --rotate")
	case w.authority.signer.Leaf != nil:
		return errors.New("--certificates: the generated CA is in force. To keep it, remove this key. To change to yours, rotate ca")
	}
	return errors.New("--certificates must name the directory of your own CA that is in force. To change to another, rotate ca")
}

// addTarget adds the shared files, and a certificate for some names.
func (w *writer) addTarget(dir, password string, names []string) error {
	var certificate, key []byte
	var err error
	switch {
	case w.authority.signer.Leaf != nil:
		certificate, key, err = w.issueFor(dir, names)
	case w.authority.isDescribed:
		certificate, key, err = readPair(filepath.Join(w.certificates, filepath.Base(dir)))
	default:
		if certificate, key, err = readPair(filepath.Join(w.path, dir, "tls")); err == nil {
			err = w.verify(certificate, key, names)
		}
		if err != nil {
			return fmt.Errorf("--rotate: %s has no certificate of the old CA: name that CA's directory in --certificates until the step %s",
				dir, stepUse)
		}
	}
	if err == nil {
		err = w.verify(certificate, key, names)
	}
	if err != nil {
		return fmt.Errorf("--certificates: the certificate for %s: %w", filepath.Base(dir), err)
	}
	w.add(dir, w.shared)
	w.add(dir, map[string][]byte{"tls.crt": certificate, "tls.key": key, password: w.password})
	return nil
}

// issueFor returns a new certificate. The key stays as long as the CA, so that no copy in progress pairs two that differ.
// A new CA must not certify it, because a removed site on Kubernetes has the same key.
func (w *writer) issueFor(dir string, names []string) (certificate, key []byte, err error) {
	certificate, key, _ = readPair(filepath.Join(w.path, dir, "tls")) // a missing pair is replaced like a damaged one
	if last, err := tls.X509KeyPair(certificate, key); err != nil || last.Leaf.CheckSignatureFrom(w.authority.signer.Leaf) != nil {
		if key, err = newKey(); err != nil {
			return nil, nil, err
		}
	}
	certificate, err = issue(w.authority.signer, key, names, w.now)
	return certificate, key, err
}

func readPair(stem string) (certificate, key []byte, err error) {
	certificate, err = textfile.ReadPEM(stem + ".crt")
	key, keyErr := textfile.ReadPEM(stem + ".key")
	return certificate, key, errors.Join(err, keyErr)
}

// verify applies the checks of a client, and notes when the certificate expires.
func (w *writer) verify(certificate, key []byte, names []string) error {
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return err
	}
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: w.now}
	o.Roots.AppendCertsFromPEM(w.authority.certificates)
	o.Intermediates.AppendCertsFromPEM(certificate)
	for _, name := range names {
		o.DNSName = strings.Replace(name, "*", release+"-1", 1)
		if _, err := pair.Leaf.Verify(o); err != nil {
			return err
		}
	}
	if w.expires.IsZero() || pair.Leaf.NotAfter.Before(w.expires) {
		w.expires = pair.Leaf.NotAfter
	}
	return nil
}
