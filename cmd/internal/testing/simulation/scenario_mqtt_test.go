package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
)

func TestMQTTSessionsSurviveNodeKillsAndAutomaticFailovers(t *testing.T) {
	Run(t, 2, func(w *World) {
		random := w.Random("scenario")
		ProtectedPair(3, ByToken)(w)
		clients := MQTT(w)
		for _, n := range w.Nodes() { // so that every fault interrupts some handshakes
			w.Network.SetDelay("clients", n.Name, 150*time.Millisecond)
		}
		lose := func(nodes ...*Node) {
			clients.AwaitProgress()
			time.Sleep(Between(random, 0, time.Second))
			how := Pick(random, []func(*Node){(*Node).Kill, (*Node).Crash, (*Node).PowerOff})
			for _, n := range nodes {
				how(n)
			}
			clients.AwaitProgress()
			nodes[0].Site.Start()
		}
		for _, n := range w.Sites[0].Nodes {
			lose(n)
			w.AwaitReady()
		}
		for _, primary := range w.Sites {
			w.AwaitProtected(primary)
			w.Await("the standby refers clients to the primary", func() error { return checkReferral(w, primary) })
			lose(primary.Nodes...)
		}
		w.AwaitProtected(w.Sites[0])
		clients.Finish()
		w.Check(EqualReplicas)
	})
}

func checkReferral(w *World, primary *Site) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	conn, err := configUntil(ctx, w).Dial("tcp", primary.Other().Nodes[0].Name+mqttPort)
	if err != nil {
		return err
	}
	login := &paho.Connect{UsernameFlag: true, Username: user, PasswordFlag: true, Password: []byte(password)}
	ack, err := paho.NewClient(paho.ClientConfig{Conn: conn}).Connect(ctx, login)
	if ack == nil {
		return err
	}
	if got := strings.Fields(ack.Properties.ServerReference); !slices.Equal(slices.Sorted(slices.Values(got)), Names(primary.Nodes)) {
		return fmt.Errorf("the server reference is %q", got)
	}
	return nil
}
