package admin

import (
	"net/http"
	"os"
)

// rabbitMQAdminFile is RabbitMQ's Python client for the HTTP API. The switching image has the file;
// elsewhere the operator may install it.
const rabbitMQAdminFile = "/usr/share/understudy/rabbitmqadmin"

// serveRabbitMQAdmin serves the script that Puppet and setup scripts download from the broker.
func serveRabbitMQAdmin(w http.ResponseWriter, r *http.Request) {
	if info, err := os.Stat(rabbitMQAdminFile); err != nil || !info.Mode().IsRegular() {
		fail(w, http.StatusNotFound, "Object Not Found",
			"rabbitmqadmin works with Understudy, but is not installed: copy RabbitMQ's script to "+rabbitMQAdminFile+" on this node")
		return
	}
	http.ServeFile(w, r, rabbitMQAdminFile)
}
