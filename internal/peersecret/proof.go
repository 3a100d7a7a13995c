package peersecret

import (
	"context"
	"crypto"
	"crypto/rand"
	"io"
	"net"
	"slices"

	"github.com/bytemare/opaque"
	"github.com/bytemare/opaque/message"
)

// The dialling node sends OPAQUE's message KE1. The other node answers with one KE2 for each of
// acceptedSecrets. The dialling node ends with KE3, or with as many zeros if no KE2 fits its secret.
const (
	acceptedSecrets = 2
	ke1Bytes        = 96
	ke2Bytes        = 320
	ke3Bytes        = 64
)

// suite returns OPAQUE's parameters for a connection. The secret is not stretched, because no
// record is stored.
func suite(binding []byte) *opaque.Configuration {
	return &opaque.Configuration{
		OPRF: opaque.RistrettoSha512, AKE: opaque.RistrettoSha512,
		KDF: crypto.SHA512, MAC: crypto.SHA512, Hash: crypto.SHA512,
		Context: binding,
	}
}

// verifier is the state of OPAQUE's server: its keys, and a record for each accepted secret.
type verifier struct {
	proved  []byte // the secret that this node proves as a client
	keys    *opaque.ServerKeyMaterial
	records []*opaque.ClientRecord
}

// newVerifier runs both sides of OPAQUE's registration. A random secret stands in for a missing
// second one.
func newVerifier(secrets []string) (*verifier, error) {
	c := suite(nil)
	private, public := c.KeyGen()
	v := &verifier{proved: []byte(secrets[0]), keys: &opaque.ServerKeyMaterial{
		PrivateKey: private, PublicKeyBytes: public.Encode(), OPRFGlobalSeed: c.GenerateOPRFSeed(),
	}}
	for i, secret := range slices.Concat(secrets, []string{rand.Text()})[:acceptedSecrets] {
		id := []byte{byte(i)}
		record, err := v.register(id, secret)
		if err != nil {
			return nil, err
		}
		v.records = append(v.records, &opaque.ClientRecord{RegistrationRecord: record, CredentialIdentifier: id})
	}
	return v, nil
}

func (v *verifier) server(binding []byte) (*opaque.Server, error) {
	server, err := suite(binding).Server()
	if err != nil {
		return nil, err
	}
	return server, server.SetKeyMaterial(v.keys)
}

func (v *verifier) register(id []byte, secret string) (*message.RegistrationRecord, error) {
	server, err := v.server(nil)
	if err != nil {
		return nil, err
	}
	client, err := suite(nil).Client()
	if err != nil {
		return nil, err
	}
	request, err := client.RegistrationInit([]byte(secret))
	if err != nil {
		return nil, err
	}
	response, err := server.RegistrationResponse(request, id, nil)
	if err != nil {
		return nil, err
	}
	record, _, err := client.RegistrationFinalize(response, nil, nil)
	return record, err
}

// verify is the accepting node's side of a proof.
func (g *Guard) verify(ctx context.Context, conn net.Conn, binding []byte) error {
	ke1, err := read(conn, ke1Bytes)
	if err != nil {
		return err
	}
	return attempt(ctx, g.incoming, conn, func() error {
		v := g.verifier.Load()
		server, err := v.server(binding)
		if err != nil {
			return err
		}
		answers, expected, err := v.answer(server, ke1)
		if err != nil {
			return err
		}
		ke3, err := exchange(conn, answers, ke3Bytes)
		if err != nil {
			return err
		}
		proves := func(mac []byte) bool { return server.LoginFinish(&message.KE3{ClientMac: ke3}, mac) == nil }
		if !slices.ContainsFunc(expected, proves) {
			return ErrMismatch
		}
		return nil
	})
}

// answer returns a KE2 for each record, and the codes that prove the records' secrets.
func (v *verifier) answer(server *opaque.Server, encoded []byte) (answers []byte, expected [][]byte, err error) {
	ke1, err := server.Deserialize.KE1(encoded)
	if err != nil {
		return nil, nil, err
	}
	for _, record := range v.records {
		ke2, output, err := server.GenerateKE2(ke1, record)
		if err != nil {
			return nil, nil, err
		}
		answers = append(answers, ke2.Serialize()...)
		expected = append(expected, output.ClientMAC)
	}
	return answers, expected, nil
}

// prove is the dialling node's side of a proof.
func (g *Guard) prove(ctx context.Context, conn net.Conn, binding []byte) error {
	client, err := suite(binding).Client()
	if err != nil {
		return err
	}
	defer client.ClearState()
	ke1, err := client.GenerateKE1(g.verifier.Load().proved)
	if err != nil {
		return err
	}
	answers, err := exchange(conn, ke1.Serialize(), acceptedSecrets*ke2Bytes)
	if err != nil {
		return err
	}
	var ke3 []byte
	err = attempt(ctx, g.outgoing, conn, func() (err error) {
		ke3, err = finish(client, answers)
		return err
	})
	if err != nil {
		_, _ = conn.Write(make([]byte, ke3Bytes)) // lets the other node log the cause, if it still listens
		return err
	}
	_, err = conn.Write(ke3)
	return err
}

// finish returns the KE3 for the first answer that fits the client's secret.
func finish(client *opaque.Client, answers []byte) ([]byte, error) {
	for encoded := range slices.Chunk(answers, ke2Bytes) {
		ke2, err := client.Deserialize.KE2(encoded)
		if err != nil {
			continue
		}
		if ke3, _, _, err := client.GenerateKE3(ke2, nil, nil); err == nil {
			return ke3.Serialize(), nil
		}
	}
	return nil, ErrMismatch
}

// exchange sends a message, and reads the reply.
func exchange(conn net.Conn, request []byte, replyBytes int) ([]byte, error) {
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	return read(conn, replyBytes)
}

func read(conn net.Conn, n int) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(conn, b)
	return b, err
}
