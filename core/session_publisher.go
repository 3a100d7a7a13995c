package core

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// A publisher that numbers its messages is deduplicated in constant space: its highest sequence
// number, and a bit and a checksum for each of the last sequenceBits numbers.

const (
	sequenceBits  = 4096
	checksumBytes = 4
	publishersMax = 64 // per session
)

type publisherRow struct {
	Session uint64
	Name    string
	Highest uint64
	Bits    []byte // bit i for the sequence in (Highest-sequenceBits, Highest] that is i modulo sequenceBits

	// Checksums has an element for each bit, up to the last that was ever used. It is zero or missing
	// for a number that was recorded without a checksum.
	Checksums []byte
}

type publisher struct {
	meta
	publisherRow
}

func (p *publisher) key(dst []byte) []byte {
	return append(codec.Key(dst, tablePublisher, p.Session), p.Name...)
}

func (p *publisherRow) code(c *codec.Coder) {
	c.U64(&p.Session)
	c.Text(&p.Name)
	c.U64(&p.Highest)
	c.Bytes(&p.Bits)
	if c.Tail(len(p.Checksums) > 0) {
		c.Bytes(&p.Checksums)
	}
}

func (s *session) searchPublisher(name []byte) (int, bool) {
	return slices.BinarySearchFunc(s.publishers, name, func(p *publisher, name []byte) int { return cmp.Compare(p.Name, string(name)) })
}

func (s *session) publisher(name []byte) *publisher {
	if at, ok := s.searchPublisher(name); ok {
		return s.publishers[at]
	}
	return nil
}

func (p *publisherRow) bit(sequence uint64) (at int, mask byte) {
	i := sequence % sequenceBits
	return int(i / 8), 1 << (i % 8)
}

// checksum returns the element of Checksums for a sequence number, or nil if it is missing.
func (p *publisherRow) checksum(sequence uint64) []byte {
	if at := int(sequence%sequenceBits) * checksumBytes; at+checksumBytes <= len(p.Checksums) {
		return p.Checksums[at : at+checksumBytes]
	}
	return nil
}

func (p *publisherRow) recognise(t *token) dedupResult {
	switch {
	case t.Sequence > p.Highest:
		return isNew
	case p.Highest-t.Sequence >= sequenceBits:
		return isTooOld
	}
	if at, mask := p.bit(t.Sequence); p.Bits[at]&mask == 0 {
		return isNew
	}
	// Without both checksums the number alone decides, or a resend across an upgrade would be stored again.
	known := p.checksum(t.Sequence)
	if len(t.Digest) == 0 || known == nil || binary.BigEndian.Uint32(known) == 0 || bytes.Equal(known, t.Digest) {
		return isRepeated
	}
	return isNew
}

// record remembers a publisher's new sequence number, so that a repeat is recognized as a
// duplicate.
func (p *publisherRow) record(sequence uint64, checksum []byte) {
	if sequence > p.Highest {
		if sequence-p.Highest >= sequenceBits {
			clear(p.Bits)
		} else {
			for x := p.Highest + 1; x < sequence; x++ {
				at, mask := p.bit(x)
				p.Bits[at] &^= mask
			}
		}
		p.Highest = sequence
	}
	at, mask := p.bit(sequence)
	p.Bits[at] |= mask
	if missing := int(sequence%sequenceBits+1)*checksumBytes - len(p.Checksums); missing > 0 && len(checksum) > 0 {
		p.Checksums = append(p.Checksums, make([]byte, missing)...)
	}
	clear(p.checksum(sequence))
	copy(p.checksum(sequence), checksum)
}

func (m *Machine) rememberSequence(s *session, t *token) {
	at, ok := s.searchPublisher(t.Publisher)
	if !ok {
		p := &publisher{publisherRow: publisherRow{Session: s.ID, Name: string(t.Publisher), Bits: make([]byte, sequenceBits/8)}}
		s.publishers = slices.Insert(s.publishers, at, p)
		m.dedup.publishers++
	}
	p := s.publishers[at]
	if p.recognise(t) == isNew { // earlier publishes of the same commit may have made it too old
		p.record(t.Sequence, t.Digest)
		m.touch(p)
	}
}

// checkPublisher refuses one more publisher than a session may have, and a name that is too long.
func (m *Machine) checkPublisher(s *session, t *token) (Code, string) {
	switch {
	case !t.numbered() || s.publisher(t.Publisher) != nil:
		return CodeOK, ""
	case len(t.Publisher) > entry.PublisherBytesMax:
		return CodePreconditionFailed, fmt.Sprintf("the publisher's name has %d bytes, and the limit is %d: use a shorter name",
			len(t.Publisher), entry.PublisherBytesMax)
	case len(s.publishers) >= publishersMax:
		return CodePreconditionFailed, fmt.Sprintf("the session has reached the limit of %d publishers: reuse a publisher's name",
			publishersMax)
	case m.dedup.publishers >= m.bounds.numbering:
		return CodePreconditionFailed,
			fmt.Sprintf("the Raft group has reached the limit of %d publishers: reuse names, or close unused sessions", m.bounds.numbering)
	}
	return CodeOK, ""
}

func (m *Machine) loadPublisher(c *codec.Coder) {
	p := &publisher{meta: meta{stored: true}}
	p.code(c)
	if len(p.Bits) != sequenceBits/8 && c.Err == nil {
		c.Fail("a publisher's window has the wrong size")
	}
	if s := m.ownerOf(c, p.Session); s != nil {
		s.publishers = append(s.publishers, p)
		m.dedup.publishers++
	}
}
