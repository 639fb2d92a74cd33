package kafka

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/runners/kafka/internal/assign"
)

// A keyGroupBalancer assigns key groups to workers. It uses the wire format of the cooperative sticky balancer, for
// compatibility with older versions.
type keyGroupBalancer struct {
	kgo.GroupBalancer
	s *session
}

// ProtocolName returns the consumer group protocol, which includes the pipeline version's compatibility key. Brokers
// require all members of a group to share a protocol, so workers of an incompatible version cannot join until all
// current workers have left.
func (b keyGroupBalancer) ProtocolName() string {
	if b.s.maintenance != nil { // a maintenance operation runs alone
		return b.s.name
	}
	return b.s.protocol()
}

// userDataSeparator separates the sticky balancer's user data from the data that Millrace appends, which the sticky
// balancer ignores.
var userDataSeparator = []byte("\x00millrace\x00")

func (b keyGroupBalancer) JoinGroupMetadata(topics []string, owned map[string][]int32, generation int32) []byte {
	sticky := b.GroupBalancer.JoinGroupMetadata(topics, owned, generation)
	var meta kmsg.ConsumerMemberMetadata
	if b.s.localStateDir == nil || meta.ReadFrom(sticky) != nil {
		return sticky
	}
	localStores, _ := json.Marshal(b.s.describeLocalStores()) // cannot fail
	meta.UserData = slices.Concat(meta.UserData, userDataSeparator, localStores)
	return meta.AppendTo(nil)
}

func (b keyGroupBalancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	all, err := kgo.NewConsumerBalancer(b, members)
	return all, all.MemberTopics(), err
}

// Balance implements [kgo.ConsumerBalancerBalance]. It assigns key groups and standby replicas to the members.
func (b keyGroupBalancer) Balance(all *kgo.ConsumerBalancer, _ map[string]int32) kgo.IntoSyncAssignment {
	topic, members := b.s.blocksTopic(), make([]assign.Member, len(all.Members()))
	type claim struct{ member, generation int }
	claims := map[int]claim{} // by key group; a member evicted from the consumer group may still claim a reassigned one
	for i := range members {
		_, meta := all.MemberAt(i)
		if _, localStores, ok := bytes.Cut(meta.UserData, userDataSeparator); ok {
			_ = json.Unmarshal(localStores, &members[i]) // on error, assume no local stores
		}
		for _, owned := range meta.OwnedPartitions {
			for _, g := range owned.Partitions {
				if c, ok := claims[int(g)]; int(g) < b.s.KeyGroups && (!ok || c.generation < int(meta.Generation)) {
					claims[int(g)] = claim{i, int(meta.Generation)}
				}
			}
		}
	}
	for g, c := range claims {
		members[c.member].Owned = append(members[c.member].Owned, g)
	}
	var moving []int
	for g := range b.s.KeyGroups {
		if _, ok := claims[g]; !ok && len(claims) > 0 { // if no member claims any key group, the application is just starting
			moving = append(moving, g)
		}
	}
	d := groupAssignment{all.NewPlan(), map[string]assign.Assignment{}}
	for i, assignment := range assign.Assign(members, b.s.KeyGroups) {
		m, _ := all.MemberAt(i)
		for _, g := range assignment.Owns {
			d.plan.AddPartition(m, topic, int32(g))
			if c, ok := claims[g]; ok && c.member != i && members[i].Standbys > 0 { // the member receives the key group in the next rebalance
				assignment.Follows = append(assignment.Follows, g)
			}
		}
		assignment.Moving = moving
		d.assignmentsByMember[m.MemberID] = assignment
	}
	d.plan.AdjustCooperative(all)
	return d
}

// groupAssignment holds the assignments of all members, by member ID.
type groupAssignment struct {
	plan                *kgo.BalancePlan
	assignmentsByMember map[string]assign.Assignment
}

func (d groupAssignment) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment {
	list := d.plan.IntoSyncAssignment()
	for i := range list {
		var a kmsg.ConsumerMemberAssignment
		if a.ReadFrom(list[i].MemberAssignment) == nil {
			a.UserData, _ = json.Marshal(d.assignmentsByMember[list[i].MemberID])
			list[i].MemberAssignment = a.AppendTo(nil)
		}
	}
	return list
}

func (b keyGroupBalancer) ParseSyncAssignment(assignment []byte) (map[string][]int32, error) {
	var a kmsg.ConsumerMemberAssignment
	var assigned assign.Assignment
	if a.ReadFrom(assignment) == nil {
		_ = json.Unmarshal(a.UserData, &assigned) // an error means that the group leader does not support standby replicas
	}
	b.s.setStandbys(assigned)
	b.s.onKeyGroupsMoving(assigned.Moving)
	return b.GroupBalancer.ParseSyncAssignment(assignment)
}
