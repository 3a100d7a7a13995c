package node

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/internal/crowd"
)

// busyLap lets 100 handshakes begin in a second.
func busyLap() (processors int) {
	time.Sleep(crowd.GatePortion * 10 * time.Millisecond)
	return 1
}

func TestABusyNodePacesClientsAndAReturningOneGetsItsExclusiveQueue(t *testing.T) {
	const clients = 150
	simulate(t, func(t *testing.T) {
		o := options(t, settings(t, 1))
		o.Lap = busyLap
		n := startWith(t, o)
		ready(t, n)
		connect := func(client int) net.Conn {
			socket, err := o.host().DialContext(t.Context(), "tcp", address(n, protocolAMQP))
			groupstest.Must(t, err)
			c, err := amqp.DialConfig("amqp://node", amqp.Config{Dial: func(string, string) (net.Conn, error) { return socket, nil }})
			groupstest.Must(t, err)
			ch, err := c.Channel()
			groupstest.Must(t, err)
			_, err = ch.QueueDeclare(fmt.Sprint("own", client), false, false, true, false, nil)
			groupstest.Must(t, err)
			return socket
		}
		began := time.Now()
		var sockets []net.Conn
		for client := range clients {
			sockets = append(sockets, connect(client))
		}
		if took := time.Since(began); took.Round(time.Second/2) != 3*time.Second { // half of that is spent at the gate
			t.Errorf("%d clients have connected in %v", clients, took)
		}
		for _, socket := range sockets {
			_ = socket.Close()
			time.Sleep(time.Microsecond)
		}
		_ = connect(clients - 1).Close()
	})
}

func TestABusyNodePacesLostDevicesAndAReturningOneTakesItsSessionOver(t *testing.T) {
	const devices = 150
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.MQTT = c.AMQP[:strings.LastIndex(c.AMQP, ":")] + ":0"
		o := options(t, c)
		o.Lap = busyLap
		n := startWith(t, o)
		ready(t, n)
		connect := func(device int, wantAnswer string) net.Conn {
			socket, err := o.host().DialContext(t.Context(), "tcp", address(n, "mqtt"))
			groupstest.Must(t, err)
			fmt.Fprintf(socket, "\x10\x1d\x00\x04MQTT\x04\xc0\x00\x00\x00\x03%03d\x00\x05guest\x00\x05guest", device)
			if answer, err := io.ReadAll(io.LimitReader(socket, 4)); string(answer) != wantAnswer {
				t.Fatalf("device %d: %q, %v", device, answer, err)
			}
			return socket
		}
		const newSession, sessionPresent = "\x20\x02\x00\x00", "\x20\x02\x01\x00"
		var sockets []net.Conn
		for device := range devices {
			sockets = append(sockets, connect(device, newSession))
		}
		for _, socket := range sockets {
			_ = socket.Close()
			time.Sleep(time.Microsecond)
		}
		defer connect(devices-1, sessionPresent).Close()
		waiting := n.clients.Sockets()
		time.Sleep(time.Second)
		if left := n.clients.Sockets(); waiting < devices/3 || left != 1 {
			t.Errorf("%d connections at the device's return, and %d in the end", waiting, left)
		}
	})
}
