package replica

import (
	"fmt"
	"strconv"
	"strings"
)

// A RereadRequest has the settings whose change makes a source read its table again. The source's position has the text of
// the last request that it has applied, so a request stays pending across restarts. That text is a stored format.
type RereadRequest struct {
	// Label is the user's option.
	Label string
	// Width is the number of columns of a row, or 0 if no edit has added one.
	Width int
	// KeepsVersions makes the source catch up with its log before it widens the rows, because a reread skips the log.
	KeepsVersions bool
}

const (
	widthPrefix    = "\x00width "
	versionsSuffix = " with versions"
)

func (r RereadRequest) String() string {
	if r.Width == 0 {
		return r.Label
	}
	text := fmt.Sprint(r.Label, widthPrefix, r.Width)
	if r.KeepsVersions {
		text += versionsSuffix
	}
	return text
}

// ParseRereadRequest inverts [RereadRequest.String]. Any other text is a label.
func ParseRereadRequest(text string) RereadRequest {
	label, rest, _ := strings.Cut(text, widthPrefix)
	number, keepsVersions := strings.CutSuffix(rest, versionsSuffix)
	width, err := strconv.Atoi(number)
	if err != nil {
		return RereadRequest{Label: text}
	}
	return RereadRequest{Label: label, Width: width, KeepsVersions: keepsVersions}
}
