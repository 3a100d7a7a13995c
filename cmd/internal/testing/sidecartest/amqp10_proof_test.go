package sidecartest

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

func TestAProgramOfAMQP10NoticesNoCut(t *testing.T) {
	const programsOfASite = 25
	rules := map[string]func(*rand.Rand) rule{
		"no frame": func(*rand.Rand) rule { return nil }, "input": everyInputFrame, "output": everyOutputFrame,
		"random frames": randomFrames,
	}
	var resumes uint64
	end := *firstSeed + *programs
	for first := *firstSeed; first < end; first += programsOfASite {
		withSite(t, func(s *site) {
			for seed := first; seed < min(first+programsOfASite, end); seed++ {
				want := s.play10(s.direct(), seed, undisturbed)
				for name, newRule := range rules {
					s.relay.set(newRule(rand.New(rand.NewPCG(seed, 2))))
					s.compare("cuts of "+name, seed, s.play10(s.address, seed, undisturbed), want)
				}
			}
			resumes += s.sidecar.Stats().Resumes
		})
	}
	t.Logf("%d resumes", resumes)
	if resumes < moves10**programs {
		t.Error("too few connections were cut")
	}
}

func TestAProgramOfAMQP10NoticesNoChangeOfItsNode(t *testing.T) {
	noticesNoChange(t, (*site).play10)
}

// sendAround sends a message in the middle of a large one, on two links of one transaction, and then commits.
func (p *program10) sendAround(size int) {
	p.c.mu.Lock()
	var links []*link10
	for _, name := range []string{"outer", "inner"} {
		target := wire.Append(nil, &wire.Target{Address: encodedText("/queues/plain")})
		links = append(links, p.c.attach(p.wide, &wire.Attach{Name: name, Handle: p.freeHandle(p.wide), Target: target}))
	}
	p.control()
	p.c.mu.Unlock()
	p.c.flush()
	p.settle()

	p.c.mu.Lock()
	state := wire.Append(nil, &wire.TransactionalState{TransactionID: p.c.declared[0]})
	body := func(text string, n int) []byte {
		return amqp10.AppendSection(nil, amqp10.SectionData, amqp10.Binary(strings.Repeat(text, n)))
	}
	outer := body("o", 700_000)
	p.c.transfer(links[0], outer, false, false, state)
	last := 0
	for at := 0; at < len(p.c.out); at += int(binary.BigEndian.Uint32(p.c.out[at:])) {
		last = at
	}
	end := slices.Clone(p.c.out[last:])
	p.c.out = p.c.out[:last]
	p.c.transfer(links[1], body("i", size), false, false, state)
	p.c.out = append(p.c.out, end...)
	commit, _ := amqp10.Parse(wire.Append(nil, &wire.Discharge{TransactionID: p.c.declared[0]}))
	p.c.transfer(p.wide.links[coordinatorHandle], amqp10.AppendSection(nil, amqp10.SectionValue, commit), false, false, nil)
	p.c.mu.Unlock()
	p.c.flush()
	p.settle()
}

func TestTheMessagesOfATransactionAreNeverMixed(t *testing.T) {
	withSite(t, func(s *site) {
		for size, commits := range map[int]bool{10: true, 700_000: false} {
			var results []string
			for _, address := range []string{s.direct(), s.address} {
				p := &program10{site: s, r: rand.New(rand.NewPCG(1, 1)), queues: []string{"plain"}}
				p.prepare(address, false)
				p.sendAround(size)
				outcome := p.transcript[len(p.transcript)-1]
				if strings.Contains(outcome, "close") || strings.Contains(outcome, "send one after the other") == commits {
					s.Errorf("with %d bytes inside a large message: %s", size, outcome)
				}
				_ = p.c.Close()
				results = append(results, s.removeQueues())
			}
			if results[0] != results[1] || strings.Contains(results[0], "MessageCount:2") != commits {
				s.Errorf("with %d bytes inside a large message, directly: %s\nthrough the sidecar: %s", size, results[0], results[1])
			}
		}
	})
}
