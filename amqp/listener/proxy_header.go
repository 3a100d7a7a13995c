package listener

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net/netip"

	"github.com/pires/go-proxyproto"
)

// Constants of HAProxy's specification of the PROXY protocol.
const (
	signatureV1 = "PROXY"
	signatureV2 = "\r\n\r\n\x00\r\nQUIT\n"
	lineBytes   = 107 // the longest header of version 1
	headBytes   = 16  // the fixed part of version 2, which ends with the length of the rest

	// unknownClient begins a header that every receiver must accept, but the library refuses.
	unknownClient = signatureV2 + "\x21\x00"
)

// proxyHeader has the two ends of a client's connection to a balancer. Both are zero if the
// balancer names no TCP client.
type proxyHeader struct{ client, server netip.AddrPort }

// readProxyHeader reads a header of either version, and no byte beyond it. The library reads ahead,
// and refuses a line that arrives in pieces, so it gets the header only when that is complete.
func readProxyHeader(r io.Reader) (proxyHeader, error) {
	var raw bytes.Buffer
	for n := len(signatureV1); n > 0; n = missingBytes(raw.Bytes()) {
		if _, err := io.CopyN(&raw, r, int64(n)); err != nil {
			return proxyHeader{}, err
		}
	}
	if bytes.HasPrefix(raw.Bytes(), []byte(unknownClient)) {
		return proxyHeader{}, nil
	}
	h, err := proxyproto.Read(bufio.NewReaderSize(&raw, raw.Len()))
	if err != nil {
		return proxyHeader{}, err
	}
	if client, server, ok := h.TCPAddrs(); ok && h.Command.IsProxy() {
		return proxyHeader{client.AddrPort(), server.AddrPort()}, nil
	}
	return proxyHeader{}, nil
}

// missingBytes returns how many more bytes are certain to belong to the header that begins with raw.
func missingBytes(raw []byte) int {
	switch start := string(raw[:len(signatureV1)]); {
	case start == signatureV1 && raw[len(raw)-1] != '\n' && len(raw) < lineBytes:
		return 1
	case start != signatureV2[:len(start)]:
		return 0
	case len(raw) < headBytes:
		return headBytes - len(raw)
	}
	return headBytes + int(binary.BigEndian.Uint16(raw[headBytes-2:])) - len(raw)
}
