package rabbitfile

import (
	"cmp"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

const variablePrefix = "RABBITMQ_"

// ArgumentVariables are the variables with arguments for Erlang, in the order of its command line.
var ArgumentVariables = []string{"RABBITMQ_SERVER_ERL_ARGS", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "RABBITMQ_SERVER_START_ARGS"}

// wordPart matches a piece of a shell word: in single quotes, in double quotes, or unquoted.
const wordPart = `'[^']*'|"(?:\\(?s:.)|[^"\\])*"|(?:\\(?s:.)|[^\s'"\\;&|<>()])+`

var (
	assignment   = regexp.MustCompile(`^[ \t]*(?:export[ \t]+)?(\w+)=((?:` + wordPart + `)*)[ \t;]*(?:#.*)?(?:\n|$)`)
	inertLine    = regexp.MustCompile(`^\s*(#.*|export[\w \t]*|ulimit [\w -]*)?\s*$`)
	wordParts    = regexp.MustCompile(wordPart)
	expansion    = regexp.MustCompile(`\\["\\$\n ]|\$\w+|\$\{\w+(:-[^}$]*)?\}|\$[({]|` + "`")
	hostnameCall = regexp.MustCompile(`\$\(hostname( -s| --short)?\)|` + "`hostname( -s| --short)?`")
	erlangFlag   = regexp.MustCompile(`(?:^|\s)[-+]([A-Za-z]\w*)`)
)

// environment collects the variables. Those of the process override those of rabbitmq-env.conf.
func (r *reader) environment() {
	for _, v := range r.Environ {
		name, value, _ := strings.Cut(v, "=")
		r.variables.put(name, value, name)
	}
	r.file(r.place("RABBITMQ_CONF_ENV_FILE", "rabbitmq-env.conf"), r.assignments)
}

// assignments parses rabbitmq-env.conf, a shell script whose variables may omit their prefix.
func (r *reader) assignments(path, text string) {
	text = hostnameCall.ReplaceAllStringFunc(text, r.hostname)
	process := maps.Clone(r.variables)
	shell := maps.Clone(r.variables)
	for line := 1; text != ""; {
		statement := strings.SplitAfterN(text, "\n", 2)[0]
		understood := inertLine.MatchString(statement)
		if m := assignment.FindStringSubmatch(text); m != nil {
			var value string
			statement = m[0]
			value, understood = shellWord(m[2], shell)
			shell.put(m[1], value, "")
			if name := variablePrefix + strings.TrimPrefix(m[1], variablePrefix); understood && process[name].Value == "" {
				r.variables.put(name, value, lineOf(path, line))
			}
		}
		if _, reported := r.entries[ShellCode]; !understood && !reported {
			r.entries.put(ShellCode, "", lineOf(path, line))
		}
		line += strings.Count(statement, "\n")
		text = text[len(statement):]
	}
}

// hostname returns the output of a call of the program hostname.
func (r *reader) hostname(call string) string {
	name := r.variables["HOSTNAME"].Value
	if strings.Contains(call, " -") {
		name, _, _ = strings.Cut(name, ".")
	}
	return cmp.Or(name, call)
}

// shellWord removes a word's quotes and expands its variables. It returns false if that takes a
// shell.
func shellWord(word string, variables Entries) (value string, ok bool) {
	ok = true
	lookup := func(text string) string {
		name, fallback, _ := strings.Cut(text, ":-")
		return cmp.Or(variables[name].Value, fallback)
	}
	expand := func(text string) string {
		if text[0] == '\\' {
			return strings.TrimSuffix(text[1:], "\n")
		}
		ok = ok && text != "$(" && text != "${" && text != "`"
		return os.Expand(text, lookup)
	}
	value = wordParts.ReplaceAllStringFunc(word, func(part string) string {
		switch part[0] {
		case '\'':
			return part[1 : len(part)-1]
		case '"':
			part = part[1 : len(part)-1]
		}
		return expansion.ReplaceAllStringFunc(part, expand)
	})
	return value, ok
}

// arguments parses Erlang's command line, in which -APPLICATION KEY VALUE ... sets terms.
func (r *reader) arguments() {
	for _, name := range slices.Concat(erlangVariables, ArgumentVariables) {
		r.kernelArguments(r.variables[name])
	}
	for _, name := range ArgumentVariables {
		v := r.variables[name]
		text := strings.TrimSpace(v.Value)
		if last := len(text) - 1; last > 0 && text[0] == text[last] && strings.ContainsAny(text[:1], `"'`) {
			text = text[1:last] // a list in a Compose file keeps the quotes
		}
		text = r.cookieArgument(text, v.Origin)
		values := erlangFlag.Split(text, -1)
		for i, flag := range erlangFlag.FindAllStringSubmatch(text, -1) {
			if strings.HasPrefix(flag[1], "rabbit") {
				r.pairs(flag[1], values[i+1], v.Origin)
			} else if flag[1] != "kernel" {
				r.entries.put(Erlang+flag[1], "", v.Origin)
			}
		}
	}
}

func (r *reader) pairs(application, text, origin string) {
	for p := (parser{rest: text}); !p.atEnd(); {
		key := p.term(0)
		value := p.term(0)
		if p.expected != "" {
			r.fail(origin, "-%s %s: expected %s", application, key.text, p.expected)
			return
		}
		flattener{r.entries, func(int) string { return origin }}.set(application, key.text, value)
	}
}
