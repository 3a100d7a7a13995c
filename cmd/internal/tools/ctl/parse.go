package ctl

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// CommonUsage has the flags of every command. Those about Erlang's distribution have no effect.
const CommonUsage = "[-n/--node NODE] [-p/--vhost VHOST] [-t/--timeout N] [-q/--quiet] [-s/--silent] [--formatter FORMAT] " +
	"[--table-headers] [--dry-run] [-?/--help] [--version] [--data DIR] [--context NAME] [-l/--longnames] " +
	"[--erlang-cookie COOKIE] [--print-stacktrace]"

// option is a flag. Its value is "" for a switch and "N" for an integer.
type option struct{ short, long, value string }

// syntax is the meaning of a usage line: NAME is a required argument, [NAME] an optional one,
// NAME... several, and [-s/--long VALUE] a flag.
type syntax struct {
	options          []option
	argsMin, argsMax int
	first            string // the name of the first argument
}

var usageOption = regexp.MustCompile(`\[(?:-(.)/)?--([a-z-]+)(?: ([A-Z]+))?\]`)

func (m *command) syntax() (s syntax) {
	for _, x := range usageOption.FindAllStringSubmatch(m.usage+CommonUsage, -1) {
		s.options = append(s.options, option{x[1], x[2], x[3]})
	}
	for i, arg := range strings.Fields(usageOption.ReplaceAllString(m.usage, ""))[1:] {
		if i == 0 {
			s.first = arg
		}
		s.argsMax++
		if strings.Contains(arg, "...") {
			s.argsMax = math.MaxInt
		}
		if arg[0] != '[' {
			s.argsMin++
		}
	}
	return s
}

// find returns the option for a flag such as -p or --vhost.
func (s syntax) find(flag string) (option, bool) {
	i := slices.IndexFunc(s.options, func(o option) bool { return flag == "--"+o.long || (o.short != "" && flag == "-"+o.short) })
	if i < 0 {
		return option{}, false
	}
	return s.options[i], true
}

// commandIn returns the name of the command: the first word that is not a flag or a flag's value.
func commandIn(args []string) string {
	common := lookup("help").syntax()
	for i := 0; i < len(args); i++ {
		o, known := common.find(args[i])
		switch {
		case !isFlag(args[i]):
			return args[i]
		case o.value != "":
			i++
		case !known && !strings.Contains(args[i], "=") && i+2 < len(args) && lookup(args[i+1]) == nil && !strings.HasPrefix(args[i+1], "-"):
			i++ // the value of one of the command's own flags
		}
	}
	return ""
}

// isFlag reports whether an argument is a flag. A negative number and "-" are not.
func isFlag(arg string) bool { return len(arg) > 1 && arg[0] == '-' && (arg[1] < '0' || arg[1] > '9') }

// parse fills in the command, its arguments and its flags.
func (c *call) parse(args []string) error {
	name := commandIn(args)
	switch {
	case name != "":
	case slices.Contains(args, "--version"):
		name = "version"
		args = append([]string{"version"}, args...)
	case slices.Contains(args, "--help") || slices.Contains(args, "-?") || slices.Contains(args, "-h"):
		name, args = "help", []string{"help"}
	default:
		return fail(exitUsage, "No command is given. For the list, run: %s help", c.Name)
	}
	if c.command = lookup(name); c.command == nil {
		return c.unknown(name)
	}
	s := c.command.syntax()
	rest, err := c.parseFlags(s, args)
	switch {
	case err != nil:
		return err
	case len(rest) == 0 || rest[0] != name:
		return c.misuse("cannot tell the command from the value of a flag: put the command first")
	}
	c.args = rest[1:]
	switch {
	case c.on("help"):
		return nil
	case len(c.args) < s.argsMin:
		return c.misuse("not enough arguments")
	case len(c.args) > s.argsMax:
		return c.misuse("too many arguments")
	case !slices.Contains([]string{"", "table", "pretty_table", "string", "json", "csv"}, c.flags["formatter"]):
		return c.misuse("--formatter must be table, pretty_table, json or csv")
	}
	return c.checkColumns()
}

// parseFlags records the flags, and returns the other arguments.
func (c *call) parseFlags(s syntax, args []string) (rest []string, err error) {
	for len(args) > 0 && err == nil {
		arg := args[0]
		args = args[1:]
		switch {
		case arg == "--":
			return append(rest, args...), nil
		case !isFlag(arg):
			rest = append(rest, arg)
		case arg[1] != '-' && len(arg) > 2 && arg[2] != '=': // -qs is -q -s
			if o, known := s.find(arg[:2]); !known || o.value != "" {
				return nil, c.misuse("a flag is unknown; put -- before an argument that begins with -")
			}
			args = append([]string{arg[:2], "-" + arg[2:]}, args...)
		default:
			args, err = c.parseFlag(s, arg, args)
		}
	}
	return rest, err
}

// parseFlag records one flag, and returns the arguments after its value.
func (c *call) parseFlag(s syntax, arg string, args []string) ([]string, error) {
	flag, value, hasValue := strings.Cut(arg, "=")
	if o, known := s.find(strings.Replace(flag, "--no-", "--", 1)); known && o.value == "" && !hasValue {
		c.flags[o.long] = strconv.FormatBool(!strings.HasPrefix(flag, "--no-"))
		return args, nil
	}
	o, known := s.find(flag)
	switch {
	case !known:
		return nil, c.misuse("the flag " + flag + " is unknown")
	case !hasValue && len(args) == 0:
		return nil, c.misuse(flag + " needs a value")
	case !hasValue:
		value, args = args[0], args[1:]
	}
	if _, err := strconv.ParseInt(value, 10, 32); o.value == "N" && err != nil {
		return nil, c.misuse(flag + " needs an integer")
	}
	if o.value == "" && value != "true" && value != "false" {
		return nil, c.misuse(flag + " must be true or false")
	}
	c.flags[o.long] = value
	return args, nil
}

// number returns the value of an integer flag, or 0.
func (c *call) number(name string) int {
	n, _ := strconv.Atoi(c.flags[name]) // parseFlag has checked it
	return n
}

func (c *call) misuse(reason string) error {
	return fail(exitUsage, "%s\nUsage: %s %s", reason, c.Name, c.command.usage)
}
