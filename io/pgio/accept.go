package pgio

import (
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/millrace/millrace/model/source"
)

// Some events look the same on the server whether or not they have changed rows. Only the user can tell, so such an event
// fails a source that cannot read its table again, until Options.AcceptMigrations has the event's ID.

// eventID returns the ID of an event. The facts must be the same after a restart of the job.
func eventID(facts ...any) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Appendln(nil, facts...)))
}

func (c *capture) accepts(id string) bool { return strings.Contains(c.AcceptMigrations, id) }

// requireAcceptance returns an error unless the user has accepted the event, which is harmless under the given condition.
func (c *capture) requireAcceptance(id, event, condition string) error {
	if c.accepts(id) {
		return nil
	}
	return fmt.Errorf("%s; %s. If %s, add %q to Options.AcceptMigrations instead (%w)", event, resnapshotAdvice, condition, id, source.ErrChanged)
}
