package session

import (
	"crypto/sha256"
	"encoding/base64"

	"github.com/understudy-mq/understudy/core/entry"
)

// Client registers a session's Attach.ClientID in the state machine. An id that is in use is
// refused with core.CodePreconditionFailed.
type Client struct {
	// Links means that each consumer has its own channel, and that the endpoint closes a channel
	// after a refusal. A revoked read permission then ends only those channels.
	Links  bool
	Sole   bool   // no other connection to the vhost may have the id
	Parent uint64 // for an Attach.Part, the session id of its connection
}

// ClientDigest returns the hash under which the state machine stores a client id, or "" for an
// empty id.
func ClientDigest(id string) string {
	if id == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// identify returns the command that attaches a session, with its client id if a.Client asks for that.
func identify(a Attach, cmd entry.Attach) entry.AttachClient {
	x := entry.AttachClient{Attach: cmd}
	if a.Client != nil {
		x.ClientID = ClientDigest(a.ClientID)
		x.Sole = a.Client.Sole
		x.Parent = a.Client.Parent
	}
	return x
}

// encodeAttach encodes x as the shortest kind of attach command that has all of its non-zero fields.
func (s *Session) encodeAttach(x *entry.AttachOwned) []byte {
	switch {
	case s.exact != nil: // x is a part of this command
		return entry.Append(nil, s.exact.command())
	case s.willBytes > 0:
		return entry.Append(nil, &entry.AttachWill{AttachOwned: *x, WillBytes: s.willBytes})
	case x.Owner != "" || x.Unreadable != "":
		return entry.Append(nil, x)
	case x.ClientID != "" || x.Parent != 0:
		return entry.Append(nil, &x.AttachClient)
	}
	return entry.Append(nil, &x.Attach)
}

// setProtocol tells the state machine the protocol of an MQTT or STOMP client, with the session's
// next flush.
func (s *Session) setProtocol(p entry.Protocol) {
	if p != 0 {
		s.appendCommand(&entry.SetProtocol{Protocol: p})
	}
}
