package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file locks an application during an upgrade. The lock is a last record in the plans topic that names the upgrade's
// directory. That topic outlives the other topics of the old state, and the first version of the new state is appended to
// it. One record therefore both completes the new state and releases the lock.

// checkNotUpgrading returns an error if an upgrade other than this worker's has locked the application.
func (a *application) checkNotUpgrading(all []*versions.Version) error {
	dir := lockingUpgrade(all)
	if dir == "" || a.upgrade != nil && a.upgrade.dir == dir {
		return nil
	}
	return keygroup.MarkPermanent(fmt.Errorf("%s is being upgraded, and its sinks may already have the new results; run millrace upgrade -dir %s again until it succeeds, and then start the workers", a.App, dir))
}

// lockingUpgrade returns the directory of the upgrade that holds the lock, or "".
func lockingUpgrade(all []*versions.Version) string {
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1].Upgrade
}

// checkMissingTopics is called if the plans topic exists without all other topics. It reports whether this worker's upgrade
// has deleted them, and returns an error if another upgrade has.
func (a *application) checkMissingTopics(ctx context.Context) (isOwnUpgrade bool, err error) {
	all, _, err := a.readPlansTopic(ctx)
	if err != nil {
		return false, err
	}
	if err := a.checkNotUpgrading(all); err != nil {
		return false, err
	}
	return lockingUpgrade(all) != "", nil
}

// isReplacingState reports whether this worker writes the new state of an upgrade, and the versions are still those of the
// old state.
func (a *application) isReplacingState(all []*versions.Version) bool {
	return a.upgrade != nil && a.Restore != "" && lockingUpgrade(all) == a.upgrade.dir && all[len(all)-1].Topics != a.id
}

// checkStillLocked returns an error if the application has run since the savepoint. Workers of earlier releases of
// Millrace ignore the lock.
func (u *upgrade) checkStillLocked(ctx context.Context) error {
	a, err := connect(ctx, u.runner)
	if err != nil {
		return err
	}
	defer a.close()
	all, _, err := a.readPlansTopic(ctx)
	if err != nil {
		return a.addRemedyToError(err)
	}
	if lockingUpgrade(all) != u.dir {
		return fmt.Errorf("%s has run since it was saved in %s; stop its workers, and upgrade it with a new directory", a.App, u.dir)
	}
	return nil
}

// deleteOldVersions deletes the records of the old state from the plans topic. Workers would skip them at every start.
func (u *upgrade) deleteOldVersions(ctx context.Context) error {
	a, err := connect(ctx, u.runner)
	if err != nil {
		return err
	}
	defer a.close()
	_, first, err := a.readPlansTopic(ctx)
	if err != nil {
		return a.addRemedyToError(err)
	}

	var before kadm.Offsets
	before.AddOffset(a.plansTopic(), 0, first, -1)
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	err = kafkautil.Retry(ctx, func() error {
		deleted, err := a.admin.DeleteRecords(ctx, before)
		return errors.Join(err, deleted.Error())
	})
	if err != nil {
		return fmt.Errorf("deleting the former versions from topic %s: %w", a.plansTopic(), a.addRequiredACLToError(err, "DELETE"))
	}
	return nil
}
