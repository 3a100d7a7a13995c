package harness

import (
	"net"
	"net/url"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
)

// webSocket carries a stream of bytes in binary messages.
type webSocket struct {
	net.Conn
	unread []byte
}

// UpgradeToWebSocket makes the handshake for MQTT or STOMP, and returns a connection for their bytes.
func UpgradeToWebSocket(conn net.Conn) (net.Conn, error) {
	dialer := ws.Dialer{Protocols: []string{"mqtt", "v12.stomp"}}
	_, _, err := dialer.Upgrade(conn, &url.URL{Host: conn.RemoteAddr().String(), Path: "/ws"})
	return &webSocket{Conn: conn}, err
}

func (w *webSocket) Write(p []byte) (int, error) { return len(p), wsutil.WriteClientBinary(w.Conn, p) }

func (w *webSocket) Read(p []byte) (n int, err error) {
	for len(w.unread) == 0 {
		if w.unread, _, err = wsutil.ReadServerData(w.Conn); err != nil {
			return 0, err
		}
	}
	n = copy(p, w.unread)
	w.unread = w.unread[n:]
	return n, nil
}
