package migrate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// connection is a client connection, as RabbitMQ's API lists it.
type connection struct {
	Name, Protocol string
	User, Vhost    string
	Properties     struct {
		Product  any `json:"product"`
		Version  any `json:"version"`
		Platform any `json:"platform"`
		Title    any `json:"connection_name"`
	} `json:"client_properties"`
}

func (c *connection) name() string { return c.Name }

func (c *connection) ofMigration() bool {
	return c.Properties.Title == bridge.MigrationTitle || c.Properties.Title == bridge.FollowTitle
}

// Client is a version of a client library that has connections to RabbitMQ.
type Client struct {
	Library     string `json:"library"`
	Version     string `json:"version"`
	Connections int    `json:"connections"`
	Tested      string `json:"tested"` // the corresponding client and version in this broker's tests; empty if none
}

// tested lists the clients that the broker is tested with, as in interop/README.md. A connection is
// matched by its product property and a prefix of its platform property.
var tested = []struct{ product, platform, client, version string }{
	{"AMQP 0.9.1 Client", "", "amqp091-go", "1.17.0"},
	{"https://github.com/streadway/amqp", "", "amqp091-go", "1.17.0"},
	{"Pika Python Client Library", "", "pika", "1.4.4"},
	{"amqplib", "", "amqplib", "2.3.1"},
	{"RabbitMQ", "Java", "RabbitMQ's Java client", "5.37.1"},
	{"aiormq", "", "aio-pika", "10.2.1"},
	{"py-amqp", "", "kombu (py-amqp)", "5.7.0"},
	{"AMQPLib", "PHP", "php-amqplib", "Debian's (3.5.3)"},
	{"Bunny", "", "bunny", "Debian's (2.19.0)"},
	{"rabbitmq-c", "", "librabbitmq (C)", "Debian's (0.11.0)"},
	{"lapin", "", "lapin (Rust)", "4.12.3"},
}

// clientsOf counts connections by library and version, sorted by descending count.
func clientsOf(all []connection) []Client {
	list := []Client{}
	for _, c := range all {
		product := text(c.Properties.Product)
		platform := text(c.Properties.Platform)
		version := text(c.Properties.Version)
		x := Client{Library: cmp.Or(product, "does not say"), Version: version}
		for _, t := range tested {
			if t.product == product && strings.HasPrefix(platform, t.platform) {
				x.Tested = t.client + " " + t.version
				break
			}
		}
		if product == "RabbitMQ" && platform != "" { // RabbitMQ's own libraries share this product name
			x.Library += " (" + platform + ")"
		}
		i := slices.IndexFunc(list, func(y Client) bool { return y.Library == x.Library && y.Version == x.Version })
		if i < 0 {
			i, list = len(list), append(list, x)
		}
		list[i].Connections++
	}
	slices.SortStableFunc(list, func(a, b Client) int {
		return cmp.Or(b.Connections-a.Connections, strings.Compare(a.Library, b.Library), strings.Compare(a.Version, b.Version))
	})
	return list
}

// text returns a client property if it is a string, and otherwise "".
func text(x any) string {
	s, _ := x.(string)
	return s
}
