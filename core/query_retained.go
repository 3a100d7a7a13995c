package core

import (
	"strings"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/topic"
)

// RetainedSearch selects retained messages.
type RetainedSearch struct {
	Vhost, Exchange string
	Filter          string // an MQTT topic filter; "" also selects the topics that start with '$'
	Narrow          bool   // see entry.OptionNarrow
	From            string // the place at which the search continues; "" for the start
}

// Matches reports whether the search selects a topic.
func (s *RetainedSearch) Matches(name string) bool {
	return s.Filter == "" || topic.Filter{Text: s.Filter, Narrow: s.Narrow}.Matches(name)
}

// RetainedInfo is a retained message, for listings.
type RetainedInfo struct {
	// Topic is "" while the message is retained under its routing key. The caller must then read the
	// topic from the record (TopicOf), and check that the search matches it.
	Topic   string
	Version uint64 // for entry.RetainedDelete
	User    string // the publisher; "" if unknown
	Expires int64  // Unix ms; 0 for never
	Body    uint64 // bytes
	Loc     message.Loc
	Size    uint32 // of the record
	Parts   []message.Part
	After   string // the place after this message, which reveals nothing about other messages
}

// RetainedPortion is a part of the result of a search.
type RetainedPortion struct {
	Messages []RetainedInfo
	Next     string // the place at which the search continues; "" at the end
}

// examinedBytes is the length of names and filters that costs as much as one more message.
const examinedBytes = 256

// keyStartBytes is a length at the start of a routing key that topic.Shorten never changes.
const keyStartBytes = 128

// Retained lists the unexpired messages that a search selects, ordered by their topics level by level.
// It examines up to limit messages, and fewer if their topics are long. A place is valid at every
// replica, and after a move of the vhost. Messages that are retained under their routing keys come
// first, so one whose topic is read during a search may appear twice. Retained returns false if the
// group does not have the vhost.
func (m *View) Retained(s RetainedSearch, limit int) (portion RetainedPortion, ok bool) {
	v := m.vhost[s.Vhost]
	if v == nil || v.retained.len() == 0 || !fitsInName(s.Exchange) {
		return portion, v != nil
	}
	literal, _, _ := strings.Cut(strings.ReplaceAll(s.Filter, "#", "+"), "+")
	literal = strings.TrimSuffix(literal, "/")
	keyStart := nameByKey(s.Exchange, topic.Key(literal[:min(len(literal), keyStartBytes)]))
	topicStart := nameByTopic(s.Exchange, "")
	for from := max(s.From, keyStart); from != ""; {
		x := v.retained.seek(from)
		if x == nil {
			break
		}
		if limit <= 0 {
			portion.Next = from
			break
		}
		limit -= 1 + (len(x.Name)+len(s.Filter))/examinedBytes
		name, selected := "", false
		switch {
		case strings.HasPrefix(x.Name, keyStart):
			selected = s.mayMatchKey(x.Name[len(s.Exchange)+1:])
			from = x.Name + "\x00"
		case x.Name < topicStart:
			from = topicStart
		case strings.HasPrefix(x.Name, topicStart):
			name = topic.OfSortable(x.Name[len(topicStart):])
			selected = s.Matches(name)
			from = s.placeAfter(x.Name, len(topicStart))
		default:
			from = ""
		}
		if selected && !x.isDue(m.header.Stamp) {
			portion.Messages = append(portion.Messages, x.info(name))
		}
	}
	return portion, true
}

// mayMatchKey reports whether the search can select a topic with this routing key. It spares the
// caller reading most other messages.
func (s *RetainedSearch) mayMatchKey(key string) bool {
	if len(key) >= topic.KeyBytesMax { // it may be shortened
		return true
	}
	for level := range strings.SplitSeq(s.Filter, "/") {
		if level != "+" && level != "#" && !strings.Contains(key, level) {
			return false
		}
	}
	return true
}

// placeAfter returns the first place after a name at which a match can be, or "" if there is none.
// The name's topic begins at the offset topicAt.
func (s *RetainedSearch) placeAfter(name string, topicAt int) string {
	if s.Filter == "" {
		return name + "\x00"
	}
	next, more := topic.Filter{Text: s.Filter}.Seek(name[topicAt:])
	if !more {
		return ""
	}
	return max(name[:topicAt]+next, name+"\x00")
}

func (x *storedMessage) info(name string) RetainedInfo {
	user, _ := splitPrincipal(x.Principal)
	return RetainedInfo{
		Topic: name, Version: x.Version, User: user, Expires: x.Due, Body: x.Body, Loc: x.Loc, Size: x.Size, Parts: x.Parts,
		After: x.Name + "\x00",
	}
}
