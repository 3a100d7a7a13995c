package session

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/replay"
)

// stepOf returns the command that a word names, or nil.
func stepOf(word string) entry.Addressed {
	ref := entry.Ref{Channel: 1}
	return map[string]entry.Addressed{
		"open": &entry.ChannelOpen{Ref: ref}, "close": &entry.ChannelClose{Ref: ref, Reply: true},
		"confirm": &entry.ConfirmSelect{Ref: ref},
		"qos":     &entry.Qos{Ref: ref}, "global": &entry.Qos{Ref: ref, Global: true}, "get": &entry.Get{Ref: ref, Queue: "q"},
		"declare": &entry.QueueDeclare{Ref: ref, Name: "q"}, "passive": &entry.QueueDeclare{Ref: ref, Name: "q", Passive: true},
		"no-wait": &entry.QueueDeclare{Ref: ref, Name: "q", NoWait: true}, "purge": &entry.QueuePurge{Ref: ref, Name: "q"},
		"consume": &entry.Consume{Ref: ref, Queue: "q", Tag: "c"}, "tx": &entry.TxSelect{Ref: ref},
	}[word]
}

// prepare handles the words that describe the group and its standby, and reports whether it knows a word.
func (c *earlyClient) prepare(word string) bool {
	switch word {
	case "standby-has", "standby-lacks":
		c.broker.o.StandbyHas = func(uint64, uint64) (waits, has bool) { return true, word == "standby-has" }
	case "ahead": // the replica knows of a standby, and this node's gate does not yet
		c.log.basis = 5
	case "changes":
		c.log.changes = true
	default:
		return false
	}
	return true
}

// playEarly returns how the last word of a situation is answered. Words that are joined by "+" are one burst.
func playEarly(t *testing.T, situation string) (result string) {
	c := admitEarly(t)
	c.applyAttach()
	for word := range strings.FieldsSeq("open " + situation) {
		c.log.take()
		c.received.events, result = nil, ""
		switch {
		case c.prepare(word):
		case word == "applied" || word == "holding":
			holdings := map[string]core.Holdings{"applied": core.HoldsNothing, "holding": core.HoldsMessages}[word]
			c.apply(Event{Kind: core.EffectReply, Command: entry.KindBarrier, Request: c.early.sent, Count: uint32(holdings)})
		case word == "refused" || word == "fatal":
			code := map[string]core.Code{"refused": core.CodeNotFound, "fatal": core.CodeCommandInvalid}[word]
			c.apply(Event{Kind: core.EffectRefused, Channel: map[string]uint16{"refused": 1}[word], Code: code})
		case word == "idle":
			time.Sleep(2 * recordDelay)
		case word == "end":
			result = fmt.Sprint(c.closeEarly(time.Now().Add(time.Second)))
		default:
			var burst []entry.Addressed
			for name := range strings.SplitSeq(word, "+") {
				burst = append(burst, stepOf(name))
			}
			c.send(t, burst...)
		}
	}
	for _, e := range c.received.events {
		result = facts.Result(result, "reply", facts.If(e.Kind == core.EffectGetEmpty, "empty"),
			facts.If(e.Messages > 0, e.Messages, e.Consumers))
	}
	for _, cmd := range c.log.take() {
		result = facts.Result(result, strings.TrimPrefix(fmt.Sprintf("%T", cmd), "*entry."))
		if record, ok := cmd.(*entry.AnsweredEarly); ok && record.Count > 1 {
			result += fmt.Sprint("*", record.Count)
		}
	}
	return result
}

func TestOnlyAStepThatNothingCanTakeBackIsAnsweredEarly(t *testing.T) {
	facts.Table{
		"qos+confirm+get+close+open":   "reply reply reply empty reply reply",
		"declare+passive":              "reply 3 1 reply 4 2",
		"no-wait":                      "",
		"get get passive declare idle": "AnsweredEarly AnsweredEarly*2 AnsweredEarly",
		"get purge":                    "AnsweredEarly AnsweredEarly QueuePurge Barrier",
		"idle get+purge":               "Get QueuePurge Barrier",
		"idle purge+get":               "QueuePurge Get Barrier",
		"idle open":                    "ChannelOpen Barrier",
		"close idle qos":               "Qos Barrier",
		"changes idle get":             "Get Barrier",
		"changes qos":                  "reply",

		"purge get":                           "Get Barrier",
		"purge applied get":                   "reply empty",
		"purge close":                         "",
		"purge close applied":                 "reply",
		"purge purge purge purge purge":       "QueuePurge",
		"purge purge purge purge purge close": "ChannelClose Barrier",
		"consume holding close":               "ChannelClose Barrier",
		"consume applied close":               "reply",
		"tx holding confirm":                  "ConfirmSelect Barrier",
		"consume holding qos":                 "reply",
		"consume holding global":              "Qos Barrier",
		"global consume holding qos":          "Qos Barrier",
		"purge refused applied qos":           "Qos Barrier",
		"purge fatal applied qos":             "Qos Barrier",

		"standby-has get":                 "reply empty",
		"standby-lacks idle get":          "Get Barrier",
		"ahead idle get":                  "Get Barrier",
		"standby-has purge close":         "ChannelClose Barrier", // a reopened channel would release a close that waits here
		"standby-has purge applied close": "reply",

		"end":                 "true",
		"end idle":            "AnsweredEarly End",
		"purge end":           "false",
		"purge applied end":   "true",
		"consume holding end": "false",
	}.Check(t, func(situation string) (result string) {
		replay.Test(t, func(t *testing.T) {
			result = playEarly(t, situation)
			time.Sleep(2 * recordDelay)
		})
		return result
	})
}

func TestAnExactSessionAnswersEarlyUnderTheSameRules(t *testing.T) {
	facts.Table{
		"open":                    "reply record",
		"open get close":          "reply record",
		"open passive":            "reply record",
		"open no-wait":            "command",
		"open open":               "command",
		"open purge":              "command",
		"open consume close":      "command",
		"open changes get":        "command",
		"open changes get close":  "command",
		"open standby-has get":    "reply record",
		"open standby-lacks get":  "command",
		"open ahead get":          "command",
		"changes open repeat get": "record",
	}.Check(t, func(situation string) (result string) {
		replay.Test(t, func(t *testing.T) {
			c := admitEarly(t)
			x, repeats := &Exact{session: c.Session}, false
			for word := range strings.FieldsSeq(situation) {
				if repeats = repeats || word == "repeat"; word == "repeat" || c.prepare(word) {
					continue
				}
				var logged entry.Addressed
				step := func() { logged = x.replace(stepOf(word)) }
				if repeats {
					x.Repeat(step)
				}
				replied := !repeats && x.AnswerEarly(step) != nil
				_, record := logged.(*entry.AnsweredEarly)
				result = facts.Result(facts.If(replied, "reply"), facts.If(record, "record"), facts.If(!record, "command"))
			}
		})
		return result
	})
}
