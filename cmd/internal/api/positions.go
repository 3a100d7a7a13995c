package api

import "time"

// Position is where the readers of one name continue in a stream.
type Position struct {
	Name       string `json:"name"`
	Offset     uint64 `json:"offset"` // of the first message that is not acknowledged
	Lag        uint64 `json:"lag"`    // the messages from there on
	Missed     uint64 `json:"missed"` // the messages that were deleted before they were read
	Readers    int    `json:"readers"`
	Connection string `json:"connection"` // of the reader that has the turn, or ""
	Moved      int64  `json:"moved"`      // when it was last used, Unix ms
}

// PositionTarget is the new place of a position. Exactly one field must be set.
type PositionTarget struct {
	Offset *uint64   `json:"offset,omitempty"`
	Time   time.Time `json:"time,omitzero"` // selects the first message that arrived then or later
}
