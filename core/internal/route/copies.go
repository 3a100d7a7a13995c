package route

import "bytes"

// CopyHeaders are CC and BCC, which carry additional routing keys (RabbitMQ's sender-selected distribution).
var CopyHeaders = [...]string{"CC", "BCC"}

// MayHaveCopies searches the raw properties for the names CC and BCC, so that messages without them
// need no decoding.
func MayHaveCopies(properties []byte) bool {
	return bytes.IndexByte(properties, 'C') >= 0 &&
		(bytes.Contains(properties, []byte("\x02CC")) || bytes.Contains(properties, []byte("\x03BCC")))
}
