package session

import (
	"math/big"

	"github.com/understudy-mq/understudy/core/entry"
)

// promises tracks whether a session's encoded commands must be synced before they are applied.
type promises struct {
	relaxes    bool    // unset if all of the session's commands are synced; constant after Connect
	subscriber bool    // only the steps of QoS 0 promise nothing; constant after Connect
	made       bool    // a command in the session's buffer must be synced
	presettled bool    // the client awaits no outcome of the next publish
	confirming big.Int // bit set of the channels in confirm mode
}

// allowRelaxed lets an anonymous client's session or a subscriber session submit relaxed commands.
func (s *Session) allowRelaxed(a *Attach) {
	s.promises.subscriber = a.Subscriber != nil
	if !a.Own && (!s.grant.Named || s.promises.subscriber) {
		s.promises.relaxes = true
	}
}

// Presettled declares that the client awaits no outcome of the next Publish, although its channel
// is in confirm mode.
func (s *Session) Presettled() {
	s.promises.presettled = true
	s.promises.made = s.promises.made || s.exact != nil // its confirm tells a sidecar that the message is stored
}

// trackConfirms records which channels are in confirm mode. It must see every command of the
// session, including those that are answered without a log entry.
func (p *promises) trackConfirms(cmd entry.Command) {
	switch x := cmd.(type) {
	case *entry.ConfirmSelect:
		p.confirming.SetBit(&p.confirming, int(x.Channel), 1)
	case *entry.ChannelClose:
		p.confirming.SetBit(&p.confirming, int(x.Channel), 0)
	}
}

// addPublish records a publish that is about to be encoded, and reports whether it is presettled.
func (p *promises) addPublish(channel uint16) (presettled bool) {
	presettled, p.presettled = p.presettled, false
	if !p.made && !presettled {
		p.made = p.confirming.Bit(int(channel)) != 0
	}
	return presettled
}

// add records a command that is about to be encoded.
func (p *promises) add(cmd entry.Command) { p.made = p.made || p.subscriber || isPromise(cmd) }

// addSettle records a settlement that is about to be encoded.
func (p *promises) addSettle() { p.made = p.made || p.subscriber }

// isPromise reports whether a command must survive a loss of power once it is answered. That is the
// default, so that a new kind of command is safe.
func isPromise(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.QueueDeclare:
		return x.Durable && !x.Passive
	case *entry.ExchangeDeclare:
		return x.Durable && !x.Passive
	case *entry.ChannelOpen, *entry.ChannelClose, *entry.ConfirmSelect, *entry.Qos, *entry.TxSelect, *entry.TxRollback,
		*entry.Consume, *entry.Cancel, *entry.Credit, *entry.Get, *entry.Browse, *entry.Modify, *entry.Recover, *entry.Detach,
		*entry.SetProtocol, *entry.LeaseUpdate:
		return false
	}
	return true
}

// submitNow submits the session's buffer.
func (s *Session) submitNow(commands []byte, n int) error {
	if s.promises.made {
		return s.group.submitter.Submit(commands, n)
	}
	return s.submitRelaxed(commands, n, false)
}

// submitLater submits the session's buffer as deferrable.
func (s *Session) submitLater(commands []byte, n int) error {
	if s.promises.made {
		return s.group.submitter.SubmitLater(commands, n)
	}
	return s.submitRelaxed(commands, n, true)
}

// submitRelaxed submits commands that promise nothing. It is safe from any goroutine.
func (s *Session) submitRelaxed(commands []byte, n int, later bool) error {
	switch {
	case s.promises.relaxes:
		return s.group.submitter.SubmitRelaxed(commands, n, later)
	case later:
		return s.group.submitter.SubmitLater(commands, n)
	}
	return s.group.submitter.Submit(commands, n)
}
