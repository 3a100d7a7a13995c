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
			_ = os.Setenv(variable, dataIn(volume)) // the name is valid
			return
		}
	}
}

// dataIn returns the data directory in a volume: that of the switching image, if only that one
// exists.
func dataIn(volume string) string {
	own := volume + "/understudy"
	for _, dir := range []string{own, volume + "/mnesia/understudy"} {
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
	}
	return own
}

// ImageWarnings warns of RabbitMQ's settings that are mounted into the container without effect.
func ImageWarnings(cfg config.Config) []string {
	if files, _ := os.ReadDir(config.RabbitMQDir); len(files) == 0 ||
		os.Getenv(config.ImageVariable) == "" || cfg.RabbitMQ.Translated != nil {
		return nil
	}
	return []string{"RabbitMQ's settings in " + config.RabbitMQDir + " are not read: use the switching image, or set " +
		config.Variable("rabbitmq-config") + "=true"}
}
