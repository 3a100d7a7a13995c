package simulation

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/session/resume"
)

func TestASessionOutlastsItsOwnLateAttemptAndYieldsToAnotherProcess(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		ctx, cancel := context.WithTimeout(context.Background(), Timeout)
		defer cancel()
		leader, slow := w.Nodes()[0], w.Nodes()[1]
		for group := range uint64(3) {
			makeLeader(leader, group)
		}
		dial := func(urls ...string) *resume.Session {
			s, err := resume.Dial(ctx, resume.Options{URLs: urls, Session: "one", Config: configUntil(ctx, w)})
			w.Must("open the session", err)
			w.Cleanup(func() { _ = s.Close(ctx) })
			return s
		}
		w.Network.SetDelay(slow.Name, leader.Name, time.Second)
		time.AfterFunc(100*time.Millisecond, func() { w.Network.Reset("clients", slow.Name) })
		first := dial(slow.AMQPURL(), leader.AMQPURL())
		w.Network.SetDelay(slow.Name, leader.Name, localDelay)
		time.Sleep(noticeTime)
		w.Must("use the session", first.Do(ctx, func(ch *amqp.Channel) error { return ch.Qos(1, 0, false) }))

		second := dial(leader.AMQPURL())
		w.Await("the first process has yielded", func() error {
			if err := first.Err(); !errors.Is(err, resume.ErrTakenOver) {
				return fmt.Errorf("its error is %v", err)
			}
			return second.Err()
		})
	})
}
