package manual

import (
	"regexp"
	"strings"
)

var settingLine = regexp.MustCompile(`(?m)^([\w-]+):.*\n`)

// edited returns a settings file after a reader has done what the first line of a block says.
// "add to" appends the block, even if that repeats a key. "set in" replaces the lines of its keys.
// Any other block is the whole file.
func edited(file, block string) string {
	comment, settings, _ := strings.Cut(block, "\n")
	switch {
	case strings.HasPrefix(comment, "# add to "):
		return file + settings
	case strings.HasPrefix(comment, "# set in "):
		return withoutKeysOf(settings, file) + settings
	default:
		return settings
	}
}

// withoutKeysOf returns a file without the lines whose keys occur in settings.
func withoutKeysOf(settings, file string) string {
	return settingLine.ReplaceAllStringFunc(file, func(line string) string {
		key, _, _ := strings.Cut(line, ":")
		if hasKey(settings, key) {
			return ""
		}
		return line
	})
}

func hasKey(file, key string) bool { return strings.Contains("\n"+file, "\n"+key+":") }

// withDefaultPorts adds the listeners that a file leaves at their defaults, so that the test can
// replace their ports with its own.
func withDefaultPorts(file string) string {
	defaults := "admin: :15672\n"
	if !hasKey(file, "amqps") {
		defaults += "amqp: :5672\n"
	}
	if hasKey(file, "link-tls-cert") {
		defaults += "link: :7500\n"
	}
	return file + withoutKeysOf(file, defaults)
}
