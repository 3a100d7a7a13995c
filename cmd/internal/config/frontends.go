package config

import (
	"cmp"
	"math"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core/entry"
)

// pageOrigin matches an item of --web-origins in lower case.
var pageOrigin = regexp.MustCompile(`^(\*|null|file://|[a-z][a-z0-9+.-]*://((\*\.)?[\w.-]+|\[[0-9a-f:]+\])(:\d+)?)$`)

func (c *Config) bindMQTT(f *pflag.FlagSet) {
	f.StringVar(&c.MQTT, "mqtt", c.MQTT, "listen address for MQTT without TLS, or on for :1883 (off by default)")
	f.StringVar(&c.MQTTS, "mqtts", c.MQTTS, "listen address for MQTT over TLS, or on for :8883 (off by default)")
	f.StringVar(&c.WebMQTT, "web-mqtt", c.WebMQTT, "listen address for MQTT over WebSocket, or on for :15675 (off by default)")
	f.StringVar(&c.WebMQTTS, "web-mqtts", c.WebMQTTS,
		"listen address for MQTT over WebSocket with TLS, or on for :15676 (off by default)")
	f.StringVar(&c.MQTTVhost, "mqtt-vhost", c.MQTTVhost,
		"vhost of MQTT clients, unless their user name is VHOST:USER or a global parameter assigns one (default --default-vhost)")
	f.StringVar(&c.MQTTExchange, "mqtt-exchange", c.MQTTExchange, "topic exchange of MQTT clients; the same on every node")
	f.BoolVar(&c.MQTTIgnoreRetain, "mqtt-ignore-retain", c.MQTTIgnoreRetain, "deliver MQTT messages with the retain flag, but store none")
	f.IntVar(&c.MQTTPrefetch, "mqtt-prefetch", c.MQTTPrefetch, "maximum number of unacknowledged deliveries to an MQTT client")
	f.Int64Var(&c.MQTTSessionExpiryMax, "mqtt-session-expiry-max", c.MQTTSessionExpiryMax,
		"maximum time that an MQTT session outlives its connection, in seconds or as a duration such as 7d")
	f.StringVar(&c.MQTTQueueType, "mqtt-queue-type", c.MQTTQueueType,
		"type of the queues of persistent MQTT sessions: classic or quorum; both are replicated")
	f.IntVar(&c.MQTTTopicAliasMax, "mqtt-topic-alias-max", c.MQTTTopicAliasMax,
		"maximum number of topic aliases of an MQTT 5.0 client (0: none)")
	f.Int64Var(&c.MQTTConnectBytesMax, "mqtt-connect-bytes-max", c.MQTTConnectBytesMax,
		"maximum size of an MQTT packet before the login (at most 1MiB)")
	f.Int64Var(&c.MQTTPacketBytesMax, "mqtt-packet-bytes-max", c.MQTTPacketBytesMax,
		"maximum size of an MQTT packet after the login; --max-message-bytes also applies")
	f.Int64Var(&c.MQTTWillsPerUserMax, "mqtt-wills-per-user-max", c.MQTTWillsPerUserMax, "maximum number of wills per user and vhost")
	f.Int64Var(&c.MQTTWillBytesPerUserMax, "mqtt-will-bytes-per-user-max", c.MQTTWillBytesPerUserMax,
		"maximum total size of the wills per user and vhost, which every replica keeps in memory")
	f.Int64Var(&c.MQTTRetainedPerUserMax, "mqtt-retained-per-user-max", c.MQTTRetainedPerUserMax,
		"maximum number of retained messages per user and vhost")
	f.Int64Var(&c.MQTTRetainedBytesPerUserMax, "mqtt-retained-bytes-per-user-max", c.MQTTRetainedBytesPerUserMax,
		"maximum total size of the retained messages per user and vhost")
	f.BoolVar(&c.MQTTKeepUnauthorized, "mqtt-keep-unauthorized", c.MQTTKeepUnauthorized,
		"keep an MQTT client connected after a publish or subscription that its permissions do not allow")
	f.BoolVar(&c.MQTTIgnoreColons, "mqtt-ignore-colons", c.MQTTIgnoreColons, "take MQTT user names literally, and not as VHOST:USER")
	f.BoolVar(&c.MQTTCertLogin, "mqtt-cert-login", c.MQTTCertLogin,
		"log in MQTT clients that send no credentials by their certificates; requires --tls-ca")
	f.StringVar(&c.MQTTAnonymousUser, "mqtt-anonymous-user", c.MQTTAnonymousUser,
		"user of MQTT clients that send no credentials, or none to refuse them")
	f.StringVar(&c.MQTTAnonymousPass, "mqtt-anonymous-pass", c.MQTTAnonymousPass, "password of --mqtt-anonymous-user (default: guest)")
	f.Float64Var(&c.MQTTLoginTimeout, "mqtt-login-timeout", c.MQTTLoginTimeout,
		"time in which MQTT clients must log in, in seconds or as a duration such as 1m")
}

func (c *Config) bindSTOMP(f *pflag.FlagSet) {
	f.StringVar(&c.STOMP, "stomp", c.STOMP, "listen address for STOMP without TLS, or on for :61613 (off by default)")
	f.StringVar(&c.STOMPS, "stomps", c.STOMPS, "listen address for STOMP over TLS, or on for :61614 (off by default)")
	f.StringVar(&c.WebSTOMP, "web-stomp", c.WebSTOMP, "listen address for STOMP over WebSocket, or on for :15674 (off by default)")
	f.StringVar(&c.WebSTOMPS, "web-stomps", c.WebSTOMPS,
		"listen address for STOMP over WebSocket with TLS, or on for :15673 (off by default)")
	f.StringVar(&c.STOMPVhost, "stomp-vhost", c.STOMPVhost, "vhost of STOMP clients that send no host header (default --default-vhost)")
	f.StringVar(&c.STOMPTopicExchange, "stomp-topic-exchange", c.STOMPTopicExchange,
		"exchange of STOMP's /topic destinations; the same on every node")
	f.BoolVar(&c.STOMPNackRequeue, "stomp-nack-requeue", c.STOMPNackRequeue,
		"requeue a message after a STOMP NACK that has no requeue header")
	f.BoolVar(&c.STOMPImplicitConnect, "stomp-implicit-connect", c.STOMPImplicitConnect,
		"let STOMP clients omit CONNECT, and log them in like clients without credentials")
	f.BoolVar(&c.STOMPHideServerInfo, "stomp-hide-server-info", c.STOMPHideServerInfo,
		"omit the server header of STOMP's CONNECTED frame")
	f.BoolVar(&c.STOMPTrailingLF, "stomp-trailing-lf", c.STOMPTrailingLF, "send a line feed after each STOMP frame")
	f.Int64Var(&c.STOMPFrameBytesMax, "stomp-frame-bytes-max", c.STOMPFrameBytesMax,
		"maximum size of a STOMP frame; --max-message-bytes also applies")
	f.BoolVar(&c.STOMPCertLogin, "stomp-cert-login", c.STOMPCertLogin,
		"log in STOMP clients that send no credentials by their certificates; requires --tls-ca")
	f.StringVar(&c.STOMPAnonymousUser, "stomp-anonymous-user", c.STOMPAnonymousUser,
		"user of STOMP clients that send no credentials, or none to refuse them")
	f.StringVar(&c.STOMPAnonymousPass, "stomp-anonymous-pass", c.STOMPAnonymousPass,
		"password of --stomp-anonymous-user (default: guest)")
	f.Float64Var(&c.STOMPLoginTimeout, "stomp-login-timeout", c.STOMPLoginTimeout,
		"time in which STOMP clients must log in, in seconds or as a duration such as 1m")
}

func (c *Config) bindWebSocket(f *pflag.FlagSet) {
	f.StringVar(&c.WebAMQP, "web-amqp", c.WebAMQP, "listen address for AMQP 0-9-1 and 1.0 over WebSocket, or on for :15678 (off by default)")
	f.StringVar(&c.WebAMQPS, "web-amqps", c.WebAMQPS,
		"listen address for AMQP over WebSocket with TLS, or on for :15677 (off by default)")
	f.StringVar(&c.WebMQTTPath, "web-mqtt-path", c.WebMQTTPath, "URL path of MQTT over WebSocket")
	f.StringVar(&c.WebSTOMPPath, "web-stomp-path", c.WebSTOMPPath, "URL path of STOMP over WebSocket")
	f.StringVar(&c.WebSTOMPFrames, "web-stomp-frames", c.WebSTOMPFrames,
		"WebSocket messages that carry STOMP frames: binary, or text for frames that are valid UTF-8")
	f.StringVar(&c.WebOrigins, "web-origins", c.WebOrigins,
		"origins of web pages that may use WebSocket besides the node's own host, such as https://*.example.com, or * for all")
	f.StringVar(&c.WebTLSCert, "web-tls-cert", c.WebTLSCert,
		"server certificate for WebSocket, whose clients then need no certificate (PEM; default: the TLS settings of AMQP)")
	f.StringVar(&c.WebTLSKey, "web-tls-key", c.WebTLSKey, "private key of --web-tls-cert (PEM)")
}

// Quotas returns the limits of each user in each vhost.
func (c Config) Quotas() entry.Quotas {
	return entry.Quotas{
		ParkedSessions: uint64(c.ParkedSessionsPerUserMax),
		Wills:          uint64(c.MQTTWillsPerUserMax),
		WillBytes:      uint64(c.MQTTWillBytesPerUserMax),
		Retained:       uint64(c.MQTTRetainedPerUserMax),
		RetainedBytes:  uint64(c.MQTTRetainedBytesPerUserMax),
	}
}

func (c Config) checkFrontEnds(f *Faults) {
	checkRange(f, "mqtt-prefetch", c.MQTTPrefetch, 1, math.MaxUint16)
	checkRange(f, "mqtt-session-expiry-max", c.MQTTSessionExpiryMax, 0, math.MaxUint32)
	checkRange(f, "mqtt-topic-alias-max", c.MQTTTopicAliasMax, 0, math.MaxUint16)
	checkRange(f, "mqtt-connect-bytes-max", c.MQTTConnectBytesMax, 1, FrameBytesMax)
	checkRange(f, "mqtt-packet-bytes-max", c.MQTTPacketBytesMax, 1, MessageBytesMax)
	checkRange(f, "mqtt-wills-per-user-max", c.MQTTWillsPerUserMax, 1, math.MaxUint32)
	checkRange(f, "mqtt-will-bytes-per-user-max", c.MQTTWillBytesPerUserMax, 1, math.MaxInt64)
	checkRange(f, "mqtt-retained-per-user-max", c.MQTTRetainedPerUserMax, 1, math.MaxUint32)
	checkRange(f, "mqtt-retained-bytes-per-user-max", c.MQTTRetainedBytesPerUserMax, 1, math.MaxInt64)
	checkRange(f, "stomp-frame-bytes-max", c.STOMPFrameBytesMax, 1, MessageBytesMax)
	checkRange(f, "mqtt-login-timeout", c.MQTTLoginTimeout, 0.001, time.Hour.Seconds())
	checkRange(f, "stomp-login-timeout", c.STOMPLoginTimeout, 0.001, time.Hour.Seconds())
	checkName(f, "mqtt-vhost", cmp.Or(c.MQTTVhost, "/"))
	checkName(f, "mqtt-exchange", c.MQTTExchange)
	checkName(f, "stomp-vhost", cmp.Or(c.STOMPVhost, "/"))
	checkName(f, "stomp-topic-exchange", c.STOMPTopicExchange)
	if c.MQTTQueueType != "classic" && c.MQTTQueueType != "quorum" {
		f.add("mqtt-queue-type", "%q is not a queue type for sessions: expected classic or quorum", c.MQTTQueueType)
	}
	const needsCA = "requires --tls-ca, the CA that signs the clients' certificates"
	if c.MQTTCertLogin && c.TLSCA == "" {
		f.add("mqtt-cert-login", needsCA)
	}
	if c.STOMPCertLogin && c.TLSCA == "" {
		f.add("stomp-cert-login", needsCA)
	}
}

func (c Config) checkWebSocket(f *Faults) {
	checkURLPath(f, "web-mqtt-path", c.WebMQTTPath)
	checkURLPath(f, "web-stomp-path", c.WebSTOMPPath)
	if c.WebSTOMPFrames != "text" && c.WebSTOMPFrames != "binary" {
		f.add("web-stomp-frames", "%q is not a kind of WebSocket message: expected text or binary", c.WebSTOMPFrames)
	}
	for _, origin := range c.Origins() {
		if !pageOrigin.MatchString(origin) {
			f.add("web-origins", "%q is not an origin: expected SCHEME://HOST[:PORT], such as https://*.example.com, or *", origin)
		}
	}
	if (c.WebTLSCert == "") != (c.WebTLSKey == "") {
		f.add("web-tls-cert", "must be set together with --web-tls-key")
	} else if c.WebTLSCert != "" && cmp.Or(c.WebAMQPS, c.WebMQTTS, c.WebSTOMPS) == "" {
		f.add("web-tls-cert", "has no effect without --web-amqps, --web-mqtts or --web-stomps: set one of them to on")
	}
}

func checkRange[T cmp.Ordered](f *Faults, setting string, value, lowest, highest T) {
	if cmp.Less(value, lowest) || value > highest { // Less also catches NaN
		f.add(setting, "%v is out of range: expected %v to %v", value, lowest, highest)
	}
}

func checkName(f *Faults, setting, name string) {
	if name == "" || len(name) > math.MaxUint8 || strings.ContainsFunc(name, unicode.IsControl) {
		f.add(setting, "%q is not a name: expected 1 to 255 bytes without control characters", name)
	}
}

func checkURLPath(f *Faults, setting, path string) {
	if !strings.HasPrefix(path, "/") || !unescapedPath.MatchString(path) {
		f.add(setting, "%q is not a plain path: expected a slash, and then letters, digits and -._~/, such as /ws", path)
	}
}

// Origins returns the items of --web-origins as browsers write them.
func (c Config) Origins() (origins []string) {
	for _, origin := range list(strings.ToLower(c.WebOrigins)) {
		if scheme, host, ok := strings.Cut(origin, "://"); ok {
			defaultPort := map[string]string{"http": ":80", "https": ":443"}[scheme]
			origin = scheme + "://" + strings.TrimSuffix(strings.TrimSuffix(host, "/"), defaultPort)
		}
		origins = append(origins, origin)
	}
	return origins
}

// MQTTOptions returns the settings of MQTT connections, without MappedVhost.
func (c Config) MQTTOptions() *endpoint.MQTTOptions {
	return &endpoint.MQTTOptions{
		Logins:           impliedLogins(c.MQTTCertLogin, c.MQTTAnonymousUser, c.MQTTAnonymousPass),
		Vhost:            cmp.Or(c.MQTTVhost, c.DefaultVhost),
		Exchange:         c.MQTTExchange,
		Prefetch:         uint16(c.MQTTPrefetch),
		SessionExpiryMax: time.Duration(c.MQTTSessionExpiryMax) * time.Second,
		QueueType:        c.MQTTQueueType,
		TopicAliasMax:    uint16(c.MQTTTopicAliasMax),
		ConnectBytesMax:  int(c.MQTTConnectBytesMax),
		PacketBytesMax:   int(c.MQTTPacketBytesMax),
		KeepUnauthorized: c.MQTTKeepUnauthorized,
		IgnoreRetain:     c.MQTTIgnoreRetain,
		IgnoreColons:     c.MQTTIgnoreColons,
	}
}

// STOMPOptions returns the settings of STOMP connections.
func (c Config) STOMPOptions() *endpoint.STOMPOptions {
	return &endpoint.STOMPOptions{
		Logins:          impliedLogins(c.STOMPCertLogin, c.STOMPAnonymousUser, c.STOMPAnonymousPass),
		Vhost:           cmp.Or(c.STOMPVhost, c.DefaultVhost),
		TopicExchange:   c.STOMPTopicExchange,
		NackRequeue:     c.STOMPNackRequeue,
		ImplicitConnect: c.STOMPImplicitConnect,
		HideServerInfo:  c.STOMPHideServerInfo,
		TrailingLF:      c.STOMPTrailingLF,
		FrameBytesMax:   int(c.STOMPFrameBytesMax),
	}
}

func impliedLogins(certificate bool, user, password string) endpoint.Logins {
	if saysOff(user) {
		user = ""
	}
	return endpoint.Logins{Certificate: certificate, AnonymousUser: user, AnonymousPassword: cmp.Or(password, guest)}
}
