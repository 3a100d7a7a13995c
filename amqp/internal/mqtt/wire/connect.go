package wire

// ConnectPacket is a decoded CONNECT.
type ConnectPacket struct {
	Bridge                        bool // the client is another broker, and has set the high bit of the protocol level
	Clean                         bool
	KeepAlive                     uint16 // seconds
	Properties                    Properties
	ClientID                      []byte
	HasWill, HasUser, HasPassword bool
	Will                          Message
	User, Password                []byte
}

// The flags of a CONNECT.
const (
	connectReserved   = 1 << 0
	connectClean      = 1 << 1
	connectWill       = 1 << 2
	willQoSShift      = 3
	connectWillRetain = 1 << 5
	connectPassword   = 1 << 6
	connectUser       = 1 << 7

	levelBridge = 1 << 7
)

// Connect decodes a CONNECT, and sets r.Version if the version is supported.
func (r *Reader) Connect() (c ConnectPacket) {
	c.Bridge = r.protocol()
	flags := r.Byte()
	c.Clean = flags&connectClean != 0
	c.HasWill = flags&connectWill != 0
	c.HasUser = flags&connectUser != 0
	c.HasPassword = flags&connectPassword != 0
	c.Will = Message{QoS: flags >> willQoSShift & 3, Retain: flags&connectWillRetain != 0}
	strayWillFlags := !c.HasWill && (c.Will.QoS > 0 || c.Will.Retain)
	if flags&connectReserved != 0 || c.Will.QoS > 2 || (r.Version > V31 && strayWillFlags) {
		r.Fail(Malformed, "the CONNECT has the invalid flags 0x%02x", flags)
	}
	c.KeepAlive = uint16(r.Uint(2))
	c.Properties = r.Properties(ofConnect)
	c.ClientID = r.Text()
	if c.HasWill {
		c.Will.Properties = r.Properties(OfMessage | 1<<WillDelay)
		c.Will.Topic = r.Text()
		c.Will.Payload = r.Bytes()
	}
	if c.HasUser {
		c.User = r.Text()
	}
	if c.HasPassword {
		c.Password = r.Bytes()
	}
	return c
}

func (r *Reader) protocol() (bridge bool) {
	name := r.Bytes()
	level := r.Byte()
	version := Version(level &^ levelBridge)
	switch old := string(name) == "MQIsdp"; {
	case !old && string(name) != "MQTT":
		r.Fail(Malformed, "the protocol name is %.20q, not MQTT", name)
	case version < V31 || version > V5 || old != (version == V31):
		r.Fail(UnsupportedVersion, "protocol level %d of %s is not supported: use MQTT 3.1, 3.1.1 or 5.0", level, name)
	default:
		r.Version = version
	}
	return level&levelBridge != 0
}
