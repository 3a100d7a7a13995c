package listener

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"
)

// Constants of HAProxy's specification of the PROXY protocol.
const (
	signatureV1 = "PROXY"
	signatureV2 = "\r\n\r\n\x00\r\nQUIT\n"
	lineBytes   = 107 // the longest header of version 1

	commandLocal = 0x20 // the balancer's own connection, such as a health check
	commandProxy = 0x21

	familyUnknown      = 0x00
	familyTCP4         = 0x11
	familyTCP6         = 0x21
	familyUDP4         = 0x12
	familyUDP6         = 0x22
	familyUnix         = 0x31
	familyUnixDatagram = 0x32
)

// proxyHeader has the two ends of a client's connection to a balancer. Both are zero if the
// balancer names no TCP client.
type proxyHeader struct{ client, server netip.AddrPort }

// readProxyHeader reads a header of either version, and no byte beyond it.
func readProxyHeader(r io.Reader) (proxyHeader, error) {
	var start [len(signatureV1)]byte
	if _, err := io.ReadFull(r, start[:]); err != nil {
		return proxyHeader{}, err
	}
	switch string(start[:]) {
	case signatureV1:
		return readTextHeader(r)
	case signatureV2[:len(start)]:
		return readBinaryHeader(io.MultiReader(bytes.NewReader(start[:]), r))
	}
	return proxyHeader{}, fmt.Errorf("the connection begins with %q", start[:])
}

// readTextHeader reads the part of a version 1 header that follows the signature.
func readTextHeader(r io.Reader) (proxyHeader, error) {
	var line [lineBytes]byte
	for n := copy(line[:], signatureV1); n < len(line); n++ {
		if _, err := io.ReadFull(r, line[n:n+1]); err != nil {
			return proxyHeader{}, err
		}
		if line[n] == '\n' {
			return parseTextHeader(string(line[:n+1]))
		}
	}
	return proxyHeader{}, fmt.Errorf("the header has no line end within %d bytes", lineBytes)
}

func parseTextHeader(line string) (proxyHeader, error) {
	text, ended := strings.CutSuffix(line, "\r\n")
	switch f := strings.Split(text, " "); {
	case !ended || len(f) < 2 || f[0] != signatureV1:
	case f[1] == "UNKNOWN":
		return proxyHeader{}, nil
	case len(f) == 6:
		h := proxyHeader{textAddress(f[1], f[2], f[4]), textAddress(f[1], f[3], f[5])}
		if h.client.IsValid() && h.server.IsValid() {
			return h, nil
		}
	}
	return proxyHeader{}, fmt.Errorf("the header %q is malformed", line)
}

// textAddress returns the zero value unless host and port are an address of the family.
func textAddress(family, host, port string) netip.AddrPort {
	ip, _ := netip.ParseAddr(host) // an invalid address has no family
	inFamily := (family == "TCP4" && ip.Is4()) || (family == "TCP6" && ip.Is6())
	number, err := strconv.ParseUint(port, 10, 16)
	padded := len(port) > 1 && port[0] == '0'
	if err != nil || padded || !inFamily || ip.Zone() != "" {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip, uint16(number))
}

// readBinaryHeader reads a version 2 header, and discards its optional fields.
func readBinaryHeader(r io.Reader) (h proxyHeader, err error) {
	var head [16]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return h, err
	}
	command, family := head[12], head[13]
	rest := &io.LimitedReader{R: r, N: int64(binary.BigEndian.Uint16(head[14:]))}
	switch {
	case string(head[:12]) != signatureV2 || (command != commandLocal && command != commandProxy):
		err = fmt.Errorf("the header %q is malformed", head[:])
	case command == commandLocal, family == familyUnknown:
	case family == familyUDP4, family == familyUDP6, family == familyUnix, family == familyUnixDatagram: // these count as unknown
	case family == familyTCP4:
		h, err = readAddresses(rest, 4)
	case family == familyTCP6:
		h, err = readAddresses(rest, 16)
	default:
		err = fmt.Errorf("the header names the protocol %#x, which the specification does not define", family)
	}
	if err == nil {
		_, err = io.CopyN(io.Discard, r, rest.N)
	}
	return h, err
}

// readAddresses reads two IP addresses of the given size in bytes, and then their ports.
func readAddresses(r *io.LimitedReader, size int) (proxyHeader, error) {
	b := make([]byte, 2*size+4)
	if r.N < int64(len(b)) {
		return proxyHeader{}, errors.New("the header is too short for its addresses")
	}
	if _, err := io.ReadFull(r, b); err != nil {
		return proxyHeader{}, err
	}
	address := func(i int) netip.AddrPort {
		ip, _ := netip.AddrFromSlice(b[i*size : (i+1)*size])
		return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(b[2*size+2*i:]))
	}
	return proxyHeader{address(0), address(1)}, nil
}
