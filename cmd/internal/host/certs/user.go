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

// What of a client's certificate names its user, as RabbitMQ's ssl_cert_login_from has it.
const (
	DistinguishedName = "distinguished_name"
	CommonName        = "common_name"
)

// attributes are the short names that RabbitMQ has for what a subject is made of; others go by
// their numbers.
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

// UsersOf answers the user that a certificate names: its common name, or the whole subject as
// RabbitMQ writes it (CN=bob,OU=x,O=org: the reverse of how it stands in the certificate, with
// octets beyond ASCII as \C3\BC). A second one is how version 0.1.0 wrote the subject, where that
// differs: users may have been made by that name. There are none if the certificate has no subject.
func UsersOf(cert *x509.Certificate, from string) []string {
	if from == CommonName {
		if cert.Subject.CommonName == "" {
			return nil
		}
		return []string{cert.Subject.CommonName}
	}
	var subject pkix.RDNSequence // as it stands; pkix.Name has an order of its own
	if rest, err := asn1.Unmarshal(cert.RawSubject, &subject); err != nil || len(rest) > 0 || len(subject) == 0 {
		return nil
	}
	names := []string{written(subject)}
	if former := subject.String(); former != names[0] {
		names = append(names, former)
	}
	return names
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

// escaped is a value as RFC 4514 has it, with all that is not printable ASCII as hexadecimal
// octets.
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
