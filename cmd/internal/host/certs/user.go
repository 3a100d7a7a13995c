package certs

import (
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// The parts of a client certificate that can name its user, as in RabbitMQ's ssl_cert_login_from.
const (
	DistinguishedName = "distinguished_name"
	CommonName        = "common_name"
)

// attributes maps the OIDs of subject attributes to RabbitMQ's short names. Other attributes are
// written as OIDs.
var attributes = map[string]string{
	"2.5.4.3":                    "CN",
	"2.5.4.4":                    "SN",
	"2.5.4.5":                    "SERIALNUMBER",
	"2.5.4.6":                    "C",
	"2.5.4.7":                    "L",
	"2.5.4.8":                    "ST",
	"2.5.4.9":                    "STREET",
	"2.5.4.10":                   "O",
	"2.5.4.11":                   "OU",
	"2.5.4.12":                   "TITLE",
	"2.5.4.42":                   "GIVENNAME",
	"2.5.4.43":                   "INITIALS",
	"2.5.4.44":                   "GENERATIONQUALIFIER",
	"2.5.4.65":                   "PSEUDONYM",
	"0.9.2342.19200300.100.1.1":  "UID",
	"0.9.2342.19200300.100.1.25": "DC",
	"1.2.840.113549.1.9.1":       "EMAILADDRESS",
}

// UsersOf returns the user names that a certificate may stand for. The first is its common name, or
// its subject in RabbitMQ's format (CN=bob,OU=x,O=org: in reverse order, with non-ASCII bytes as
// \C3\BC). If version 0.1.0 formatted the subject differently, that form follows, because users may
// have been created under it. A certificate without a subject has no names.
func UsersOf(cert *x509.Certificate, from string) []string {
	if from == CommonName {
		if cert.Subject.CommonName == "" {
			return nil
		}
		return []string{cert.Subject.CommonName}
	}
	var subject pkix.RDNSequence // keeps the certificate's order, unlike pkix.Name
	if rest, err := asn1.Unmarshal(cert.RawSubject, &subject); err != nil || len(rest) > 0 || len(subject) == 0 {
		return nil
	}
	names := []string{written(subject)}
	if former := formerlyWritten(subject); former != names[0] {
		names = append(names, former)
	}
	return names
}

// formerlyWritten changes subject. It writes the values of unknown attributes in hexadecimal, as package pkix does for any
// type but string. Otherwise the names of stored users would depend on the version of Go.
func formerlyWritten(subject pkix.RDNSequence) string {
	type opaque string
	for _, set := range subject {
		for i := range set {
			if text, ok := set[i].Value.(string); ok {
				set[i].Value = opaque(text)
			}
		}
	}
	return subject.String()
}

func written(subject pkix.RDNSequence) string {
	var sets []string
	for _, set := range slices.Backward(subject) {
		var parts []string
		for _, x := range set {
			id := x.Type.String()
			parts = append(parts, cmp.Or(attributes[id], id)+"="+escaped(fmt.Sprint(x.Value)))
		}
		sets = append(sets, strings.Join(parts, "+"))
	}
	return strings.Join(sets, ",")
}

// escaped escapes a value as in RFC 4514, with every byte that is not printable ASCII in
// hexadecimal.
func escaped(value string) string {
	var b strings.Builder
	for i := range len(value) {
		switch c := value[i]; {
		case c < ' ' || c > '}':
			fmt.Fprintf(&b, `\%02X`, c)
			continue
		case strings.IndexByte(`"+,;<>\`, c) >= 0, i == 0 && (c == ' ' || c == '#'), i == len(value)-1 && c == ' ':
			b.WriteByte('\\')
		}
		b.WriteByte(value[i])
	}
	return b.String()
}
