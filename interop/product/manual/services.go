package manual

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// pollInterval is the pause between two runs of a command whose result the test waits for.
const pollInterval = 500 * time.Millisecond

var startsService = regexp.MustCompile(`systemctl (start|enable|restart)`)

// start runs commands that start a host's service. The function that it returns waits for the
// service's notification, as systemctl does, and for nothing else.
func (s *shell) start(text, host string) (output string, await func()) {
	s.t.Helper()
	name := fmt.Sprintf("@understudy-manual-%s-%s", host, s.ports["5672"])
	socket, err := net.ListenPacket("unixgram", name)
	if err != nil {
		s.t.Fatal(err)
	}
	output = s.run("export NOTIFY_SOCKET="+name+"\n"+text+"\nunset NOTIFY_SOCKET", host)
	return output, func() {
		defer socket.Close()
		harness.Eventually(s.t, func(context.Context) error {
			if strings.HasPrefix(receive(socket), "READY=1") {
				return nil
			}
			s.run("systemctl is-active # the service has exited", host)
			return errors.New("the service on " + host + " has not started")
		})
	}
}

// receive returns the next notification, or nothing if none arrives soon.
func receive(socket net.PacketConn) string {
	message := make([]byte, 256)
	_ = socket.SetReadDeadline(time.Now().Add(pollInterval))
	n, _, _ := socket.ReadFrom(message)
	return string(message[:max(n, 0)])
}
