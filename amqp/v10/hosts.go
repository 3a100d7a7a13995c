package v10

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// hostProperties returns the open properties with the addresses of all sites. hostname is that of the client's open.
func (r *receiver) hostProperties(hostname string) (properties amqp10.Map) {
	named := r.session.Grant().Named
	paired := r.opts.HasOtherSite != nil && r.opts.HasOtherSite()
	if !named && !paired {
		return nil
	}
	hosts := r.opts.SiteHosts(r.secure)
	if named && len(hosts) > 0 {
		properties = append(properties, amqp10.Pair{Key: amqp10.Symbol("x-session-hosts"), Value: strings.Join(hosts, ",")})
	}
	// Qpid JMS replaces its configured addresses with this list. It would lose its standby if the list had none, or if it
	// knows the sites only by other names, such as those of their balancers.
	if paired && slices.Contains(hosts, net.JoinHostPort(hostname, r.localPort)) {
		properties = append(properties, amqp10.Pair{Key: amqp10.Symbol("failover-server-list"), Value: serverList(hosts, r.secure)})
	}
	return properties
}

func serverList(hosts []string, secure bool) (list amqp10.List) {
	scheme := "amqp"
	if secure {
		scheme = "amqps"
	}
	for _, address := range hosts {
		host, text, _ := net.SplitHostPort(address)
		if port, err := strconv.ParseUint(text, 10, 16); err == nil {
			list = append(list, amqp10.Map{
				{Key: amqp10.Symbol("network-host"), Value: host}, {Key: amqp10.Symbol("port"), Value: int32(port)},
				{Key: amqp10.Symbol("scheme"), Value: scheme}, {Key: amqp10.Symbol("hostname"), Value: host},
			})
		}
	}
	return list
}
