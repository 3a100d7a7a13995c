package sidecartest

import (
	"context"
	"strconv"
	"time"

	amqp10 "github.com/Azure/go-amqp"
)

// This file has the roles of the comparison that use go-amqp.

// connect10 runs one connection of an actor, and reports whether it has opened.
func (a *actor) connect10(try int) bool {
	nc, err := a.dial(try)
	if err != nil {
		return false
	}
	defer nc.Close()
	conn, err := amqp10.NewConn(context.Background(), nc, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("ann", "secret")})
	if err != nil || nc.SetDeadline(time.Time{}) != nil {
		return false
	}
	session, err := conn.NewSession(a.w.running, nil)
	if err == nil {
		a.connected.Store(true)
		err = a.run10(a, session)
		a.connected.Store(false)
		if err != nil && a.w.running.Err() == nil {
			a.noteEnd(err)
		}
	}
	defer time.AfterFunc(time.Minute, func() { _ = nc.Close() }).Stop() // the library's close has no timeout
	_ = conn.Close()
	return true
}

func (a *actor) send10(s *amqp10.Session, mode amqp10.SenderSettleMode, once bool) error {
	sender, err := s.NewSender(a.w.running, "/queues/"+a.results(), &amqp10.SenderOptions{SettlementMode: &mode})
	for ; err == nil && a.w.running.Err() == nil; a.w.pause() {
		a.next++
		body := strconv.Itoa(a.next)
		if err = sender.Send(a.w.running, amqp10.NewMessage([]byte(body)), nil); err == nil {
			a.note(&a.accepted, body)
		}
		if once {
			break
		}
	}
	return err
}

func (a *actor) receive10(s *amqp10.Session, o *amqp10.ReceiverOptions, handle func(*amqp10.Receiver, *amqp10.Message) error) error {
	receiver, err := s.NewReceiver(a.w.running, "/queues/"+a.jobs(), o)
	for err == nil {
		var m *amqp10.Message
		if m, err = receiver.Receive(a.w.running, nil); err == nil {
			err = handle(receiver, m)
		}
	}
	return err
}

func (a *actor) work10(s *amqp10.Session) error {
	results, err := s.NewSender(a.w.running, "/queues/"+a.results(), nil)
	if err != nil {
		return err
	}
	return a.receive10(s, &amqp10.ReceiverOptions{Credit: 3}, func(jobs *amqp10.Receiver, m *amqp10.Message) error {
		a.w.pause()
		if err := results.Send(a.w.running, amqp10.NewMessage(m.GetData()), nil); err != nil {
			return err
		}
		return jobs.AcceptMessage(a.w.running, m)
	})
}

func (a *actor) read10(s *amqp10.Session) error {
	o := &amqp10.ReceiverOptions{Credit: 1000, RequestedSenderSettleMode: amqp10.SenderSettleModeSettled.Ptr()}
	return a.receive10(s, o, func(_ *amqp10.Receiver, m *amqp10.Message) error {
		a.note(&a.got, string(m.GetData()))
		return nil
	})
}
