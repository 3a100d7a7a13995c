package management_test

import (
	"fmt"
	"net"
	"testing"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// withDirectory gives a node a directory in which every user exists, has the password "ldap", and
// is the only member of the group cn=own below the user's entry. The tests beside the code install
// no server; interop/product/ldap runs against OpenLDAP.
func withDirectory(t *testing.T, c config.Config) config.Config {
	l := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go answerLDAP(conn)
		}
	}()
	c.LDAPServers = "ldap://" + l.Addr().String()
	return c
}

func answerLDAP(conn net.Conn) {
	defer conn.Close()
	text := func(s string) *ber.Packet {
		return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
	}
	for p, err := ber.ReadPacket(conn); err == nil; p, err = ber.ReadPacket(conn) {
		send := func(tag ber.Tag, fields ...*ber.Packet) {
			message := ber.NewSequence("")
			body := ber.Encode(ber.ClassApplication, ber.TypeConstructed, tag, nil, "")
			for _, f := range fields {
				body.AppendChild(f)
			}
			message.AppendChild(p.Children[0])
			message.AppendChild(body)
			_, _ = conn.Write(message.Bytes())
		}
		request := p.Children[1].Children
		code := 0
		done := ber.Tag(goldap.ApplicationSearchResultDone)
		if p.Children[1].Tag == goldap.ApplicationBindRequest {
			if done = goldap.ApplicationBindResponse; request[1].Data.Len() > 0 && request[2].Data.String() != "ldap" {
				code = goldap.LDAPResultInvalidCredentials
			}
		} else if request[1].Value == int64(goldap.ScopeBaseObject) {
			send(goldap.ApplicationSearchResultEntry, text(request[0].Data.String()), ber.NewSequence(""))
		} else if member := request[6].Children[0].Children[1].Data.String(); member[0] == 'u' {
			send(goldap.ApplicationSearchResultEntry, text("cn=own,"+member), ber.NewSequence(""))
		}
		send(done, ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, ""), text(""), text(""))
	}
}

func directoryUsers(t *testing.T, n *node.Node) func(string, []string) string {
	return func(user string, scopes []string) string {
		rules := fmt.Sprintf(`{"value":{"user_dn_pattern":"uid=${username},dc=x","group_lookup_base":"dc=x","cache_seconds":3600,"refresh_seconds":7200,
			"groups":{"cn=own,uid=%s,dc=x":%s}}}`, user, toJSON(t, scopes))
		if status, text := request(t, n, "guest:guest", "PUT", "/api/global-parameters/ldap", rules); status >= 300 {
			t.Fatalf("%d %s", status, text)
		}
		for range 30 { // on a busy host the directory may miss its 2 seconds; the cache serves the rest
			if status, _ := request(t, n, user+":ldap", "GET", "/api/whoami", ""); status != 503 {
				break
			}
		}
		return "ldap"
	}
}
