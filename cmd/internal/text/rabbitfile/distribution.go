package rabbitfile

import (
	"regexp"
	"strings"
)

// Keys for Erlang's distribution, which is the traffic between RabbitMQ's nodes.
const (
	DistributionProtocol = Erlang + "proto_dist" // such as inet_tls
	DistributionTLS      = Erlang + "ssl_dist."  // followed by "server." or "client.", and a TLS option
)

var (
	distributionFlag = regexp.MustCompile(`(?:^|\s)-(proto_dist|ssl_dist_optfile|ssl_dist_opt)((?:\s+[^\s+-]\S*)+)`)
	// Unlike advanced.config, the file of TLS options may call functions.
	functionCall = regexp.MustCompile(`\b[a-z]\w*:\w+\([^()]*\)`)
)

// distribution reads the Erlang arguments that choose TLS between the nodes, and the file that they
// name.
func (r *reader) distribution() {
	for _, name := range ArgumentVariables {
		v := r.variables[name]
		unquoted := strings.NewReplacer(`"`, "", `'`, "").Replace(v.Value)
		for _, flag := range distributionFlag.FindAllStringSubmatch(unquoted, -1) {
			switch words := strings.Fields(flag[2]); flag[1] {
			case "proto_dist":
				r.entries.put(DistributionProtocol, words[0], v.Origin)
			case "ssl_dist_optfile":
				r.file(words[0], r.distributionOptions)
			default: // pairs such as "server_certfile FILE"
				for ; len(words) >= 2; words = words[2:] {
					r.entries.put(DistributionTLS+strings.Replace(words[0], "_", ".", 1), words[1], v.Origin)
				}
			}
		}
	}
}

// distributionOptions parses a file of the form [{server, [OPTIONS]}, {client, [OPTIONS]}].
func (r *reader) distributionOptions(path, text string) {
	f := flattener{r.entries, func(line int) string { return lineOf(path, line) }}
	for _, side := range r.list(path, functionCall.ReplaceAllString(text, "call")) {
		if side.isPair() {
			f.flatten(DistributionTLS+side.items[0].text, side.items[1])
		} else {
			r.fail(f.origin(side.line), "expected {server, [OPTIONS]} or {client, [OPTIONS]}")
		}
	}
}
