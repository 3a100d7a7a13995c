package frontend

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// The prefixes of the queues that a link creates for itself.
const (
	GeneratedPrefix = "amq.gen-"
	ReplyToPrefix   = "amq.rabbitmq.reply-to."
)

// A generated name has 16 bytes, as RabbitMQ's does. The last ones are a hash of the first and of the user's name. So a
// node can tell that a sidecar has not copied the name from another user's queue, whose late replies it would then get.
const (
	nameBytes   = 16
	randomBytes = 10
)

// OwnName returns the part of a generated queue's name that follows the prefix. seed must be a secret.
func OwnName(user, seed string) string {
	random := sha256.Sum256([]byte(seed))
	return base64.RawURLEncoding.EncodeToString(signedName(user, random[:randomBytes]))
}

func signedName(user string, random []byte) []byte {
	sum := sha256.Sum256(append(bytes.Clone(random), user...))
	return append(bytes.Clone(random), sum[:nameBytes-randomBytes]...)
}

// IsOwnQueue reports whether a queue's name consists of a prefix and a result of OwnName for a user.
func IsOwnQueue(user, queue string) bool {
	name, found := strings.CutPrefix(queue, GeneratedPrefix)
	if !found {
		name, found = strings.CutPrefix(queue, ReplyToPrefix)
	}
	b, err := base64.RawURLEncoding.DecodeString(name)
	return found && err == nil && len(b) == nameBytes && bytes.Equal(b, signedName(user, b[:randomBytes]))
}
