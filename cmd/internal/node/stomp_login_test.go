package node

import (
	"fmt"
	"io"
	"net/url"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

func TestSTOMPAcceptsALoginWithOrWithoutEscapes(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c := nodetest.Settings(t, 1)
		c.STOMP = "127.0.0.1:0"
		n, _ := startGauged(t, c)
		nodetest.Ready(t, n)
		for user, password := range map[string]string{`CORP\clerk`: "secret", "a:b": `p\n\\`} {
			nodetest.Call(t, n, "PUT", "/api/users/"+url.PathEscape(user), fmt.Sprintf(`{"password":%q,"tags":""}`, password), 201)
			nodetest.Permit(t, n, url.PathEscape(user), ".*", ".*", ".*", 201)
		}
		for _, x := range []struct{ login, passcode, want string }{
			{`CORP\clerk`, "secret", "CONNECTED"},
			{`CORP\\clerk`, "secret", "CONNECTED"},
			{`a:b`, `p\n\\`, "CONNECTED"},
			{`a\cb`, `p\\n\\\\`, "CONNECTED"},
			{`CORP\clerk`, `wrong\n`, "ERROR"},
		} {
			conn := connectTo(t, n, "stomp")
			_, err := io.WriteString(conn, "CONNECT\naccept-version:1.2\nlogin:"+x.login+"\npasscode:"+x.passcode+"\n\n\x00")
			wantSuccess(t, err)
			if reply, _ := stomptest.On(conn).Next(); reply.Command != x.want {
				t.Errorf("login %s with the passcode %s: got %v, want %s", x.login, x.passcode, reply, x.want)
			}
		}
	})
}
