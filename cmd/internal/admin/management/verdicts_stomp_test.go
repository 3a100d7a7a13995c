package management_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

// expressibleBySTOMP reports whether a STOMP frame can ask for the operation. All values are text,
// and a header cannot contain NUL. A queue's name with a line break is refused.
func expressibleBySTOMP(o operation) bool {
	for _, value := range o.arguments {
		if _, ok := value.(string); !ok {
			return false
		}
	}
	return slices.Contains([]string{"queue", "bind", "publish", "get"}, o.verb) && !strings.ContainsAny(o.name, "\x00\r\n")
}

// overSTOMP performs each operation on a new connection, because a refusal ends the connection.
func overSTOMP(t *testing.T, n *node.Node, user, password, vhost string) entrance {
	return func(o operation) string {
		c := stomptest.On(must(net.Dial("tcp", address(n, "stomp")))(t))
		defer c.Close()
		must(c.Connect("login:"+user, "passcode:"+password, "host:"+vhost))(t)
		f := map[string]stomptest.Frame{
			"queue":   stomptest.New("SUBSCRIBE", "id:s", "destination:/queue/"+o.name),
			"get":     stomptest.New("SUBSCRIBE", "id:s", "destination:/amq/queue/"+o.name),
			"publish": stomptest.Send("/exchange/"+o.name+"/"+o.key, ""),
			"bind": stomptest.New("SUBSCRIBE", "id:s", "destination:/exchange/"+o.source+"/"+o.key,
				"x-queue-name:"+o.name, "durable:true", "auto-delete:false", "exclusive:false"),
		}[o.verb]
		for name, value := range o.arguments {
			f.Headers[name] = value.(string)
		}
		if o.userID != "" {
			f.Headers["user-id"] = o.userID
		}
		switch err := c.Do(f); {
		case err == nil:
			return accepted
		case !errors.As(err, &f):
			t.Fatalf("%.200q: %v", fmt.Sprint(o), err)
		case f.Headers["message"] == "access_refused":
			return forbidden
		}
		return refused
	}
}
