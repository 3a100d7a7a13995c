package api

// NodeChoice selects the nodes that a request changes. Its zero value selects all members.
type NodeChoice struct {
	Nodes []uint64 `json:"nodes,omitempty"`
	Local bool     `json:"local,omitempty"` // the node that answers
}

// NodeSettings is a row of /api/cluster/settings: the settings that are in force on one node.
type NodeSettings struct {
	Node      string     `json:"node"`
	Error     string     `json:"error,omitempty"` // why the node's settings are not known
	Settings  []Setting  `json:"settings"`
	LogLevels []LogLevel `json:"log_levels"`
	// Restart lists the changes that the last reload found, and that need a restart.
	Restart []SettingChange `json:"restart,omitempty"`
}

// Setting is one setting of a node. A secret in its value is replaced by asterisks.
type Setting struct {
	Name       string `json:"name"`
	Value      string `json:"value"`
	Origin     string `json:"origin"` // OriginDefault, a flag, a variable, a file and line, or a command
	Reloadable bool   `json:"reloadable"`
}

// OriginDefault is the origin of a setting that was not given.
const OriginDefault = "default"

// SettingChange is a setting whose value in the settings file is not the running node's.
type SettingChange struct {
	Name string `json:"name"`
	From string `json:"from"`
	To   string `json:"to"`
}

// SettingDifference is a setting whose value is not the same on all nodes that answer.
type SettingDifference struct {
	Name   string            `json:"name"`
	Values map[string]string `json:"values"` // by node name
}

// Reload is the body of POST /api/cluster/settings/reload.
type Reload struct {
	NodeChoice
	DryRun bool `json:"dry_run,omitempty"`
}

// Reloaded is the result of a reload on one node.
type Reloaded struct {
	Node    string          `json:"node"`
	Changed []SettingChange `json:"changed,omitempty"` // in force now, unless it was a dry run
	Restart []SettingChange `json:"restart,omitempty"` // in force after the next start
	Notes   []string        `json:"notes,omitempty"`
}

// LogLevel is a log level that is in force on a node.
type LogLevel struct {
	Component string `json:"component"` // "" for all components without a level of their own
	Level     string `json:"level"`
	Until     int64  `json:"until,omitempty"` // Unix ms; absent if the level does not expire
}

// LogLevelChange is the body of PUT /api/cluster/log-level.
type LogLevelChange struct {
	NodeChoice
	Components []string `json:"components,omitempty"` // none means all
	Level      string   `json:"level"`                // debug, info, warn, error, none or LevelConfigured
	Seconds    float64  `json:"seconds,omitempty"`    // 0 means until the process ends
}

// LevelConfigured in a LogLevelChange ends earlier changes.
const LevelConfigured = "configured"
