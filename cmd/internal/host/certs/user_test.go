package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"testing"
)

func TestUsersOfCertificates(t *testing.T) {
	subject := pkix.RDNSequence{
		{{Type: asn1.ObjectIdentifier{2, 5, 4, 10}, Value: "Org, Inc."}},
		{{Type: asn1.ObjectIdentifier{2, 5, 4, 11}, Value: "ops"}},
		{{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "bob"}},
	}
	raw, err := asn1.Marshal(subject)
	if err != nil {
		t.Fatal(err)
	}
	cert := &x509.Certificate{RawSubject: raw}
	cert.Subject.FillFromRDNSequence(&subject)
	for from, want := range map[string]string{DistinguishedName: `CN=bob,OU=ops,O=Org\, Inc.`, CommonName: "bob"} {
		if got := UsersOf(cert, from); len(got) != 1 || got[0] != want {
			t.Errorf("%s: %q, want %q alone", from, got, want)
		}
	}
	if got := UsersOf(&x509.Certificate{RawSubject: []byte("no subject")}, DistinguishedName); got != nil {
		t.Errorf("of no subject: %q", got)
	}
}

// want is the output of RabbitMQ's rabbit_cert_info for a subject, and former that of version
// 0.1.0.
func TestSubjectsAreWrittenAsRabbitMQWritesThem(t *testing.T) {
	for _, c := range []struct {
		id           asn1.ObjectIdentifier
		value        string
		want, former string
	}{
		{asn1.ObjectIdentifier{2, 5, 4, 3}, "Müller", `CN=M\C3\BCller`, "CN=Müller"},
		{
			asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1},
			"bob@example.org",
			"EMAILADDRESS=bob@example.org",
			"1.2.840.113549.1.9.1=#0c0f626f62406578616d706c652e6f7267",
		},
		{asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1}, "bob", "UID=bob", "0.9.2342.19200300.100.1.1=#1303626f62"},
		{
			asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25},
			"example",
			"DC=example",
			"0.9.2342.19200300.100.1.25=#13076578616d706c65",
		},
		{asn1.ObjectIdentifier{2, 5, 4, 4}, "Smith", "SN=Smith", "2.5.4.4=#1305536d697468"},
		{asn1.ObjectIdentifier{2, 5, 4, 3}, " #a ", `CN=\ #a\ `, ""},
		{asn1.ObjectIdentifier{2, 5, 4, 3}, "~", `CN=\7E`, "CN=~"},
	} {
		raw, err := asn1.Marshal(pkix.RDNSequence{{{Type: c.id, Value: c.value}}})
		if err != nil {
			t.Fatal(err)
		}
		got := UsersOf(&x509.Certificate{RawSubject: raw}, DistinguishedName)
		want := []string{c.want}
		if c.former != "" {
			want = append(want, c.former)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", c.value, got, want)
		}
	}
}
