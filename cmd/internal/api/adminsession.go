package api

import "strings"

// AdminSessionName is the connection name of the sessions with which the HTTP API acts for its callers.
const AdminSessionName = "admin API"

// IsAdminSession reports whether a connection name is one of the admin API's. A republishing adds to it.
func IsAdminSession(connection string) bool { return strings.HasPrefix(connection, AdminSessionName) }
