package rabbitfile

import (
	"regexp"
	"strings"
)

// erlangVariables are the variables that Erlang itself adds to its command line.
var erlangVariables = []string{"ERL_AFLAGS", "ERL_FLAGS", "ERL_ZFLAGS"}

var (
	kernelFlag = regexp.MustCompile(`(?:^|\s)-kernel((?:\s+[^\s+-]\S*)+)`)
	innerSpace = regexp.MustCompile(`([{\[,])\s+|\s+([}\],])`)
	unquote    = strings.NewReplacer(`"`, "", `'`, "", `\`, "")
)

// kernelArguments reads the pairs after -kernel, which can restrict the port between the nodes. Scripts
// quote the values in many ways, so one that is not a term is taken as a text.
func (r *reader) kernelArguments(v Entry) {
	f := flattener{r.entries, func(int) string { return v.Origin }}
	text := innerSpace.ReplaceAllString(unquote.Replace(v.Value), "$1$2")
	for _, flag := range kernelFlag.FindAllStringSubmatch(text, -1) {
		for words := strings.Fields(flag[1]); len(words) >= 2; words = words[2:] {
			p := parser{rest: words[1]}
			value := p.term(0)
			if p.expected != "" || !p.atEnd() {
				value = term{kind: scalar, text: words[1]}
			}
			f.set("kernel", words[0], value)
		}
	}
}
