package daemon

import (
	"errors"
	"os"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// imageData is the data directory that the container image sets.
const imageData = "/var/lib/understudy/data"

// UseRabbitMQVolume puts a new node's data into the volume of a compose file that was written for
// RabbitMQ's image. The data would otherwise be lost with the container.
func UseRabbitMQVolume() {
	variable := config.Variable("data")
	if os.Getenv(config.ImageVariable) == "" || os.Getenv(variable) != imageData {
		return
	}
	if _, err := os.Stat(imageData); !errors.Is(err, os.ErrNotExist) {
		return
	}
	mounts, _ := os.ReadFile("/proc/self/mounts") // after an error, no volume is found
	for _, volume := range []string{"/var/lib/rabbitmq/mnesia", "/var/lib/rabbitmq"} {
		if strings.Contains(string(mounts), " "+volume+" ") {
			_ = os.Setenv(variable, volume+"/understudy") // the name is valid
			return
		}
	}
}

// ImageWarnings warns of RabbitMQ's settings that are mounted into the container without effect.
func ImageWarnings() []string {
	const dir = "/etc/rabbitmq"
	if files, _ := os.ReadDir(dir); len(files) == 0 || os.Getenv(config.ImageVariable) == "" {
		return nil
	}
	return []string{"RabbitMQ's settings in " + dir + " are not read: understudy serve --config " + dir +
		"/rabbitmq.conf prints their equivalents, and UNDERSTUDY_LOAD_DEFINITIONS loads definitions"}
}
