package kafka

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/runners/kafka/internal/assign"
)

// A balancer deals the key groups. It speaks as the cooperative sticky one does, so members of older versions understand it.
type balancer struct {
	kgo.GroupBalancer
	s *session
}

// ProtocolName has the team of the version. Brokers let only those into a group that share a name, so another version
// cannot join until this one has left.
func (b balancer) ProtocolName() string {
	if b.s.errand != nil { // it works alone
		return b.s.name
	}
	return "millrace-" + b.s.team
}

// ownData stands between the sticky balancer's data and ours, which that passes over.
var ownData = []byte("\x00millrace\x00")

func (b balancer) JoinGroupMetadata(topics []string, owned map[string][]int32, generation int32) []byte {
	sticky := b.GroupBalancer.JoinGroupMetadata(topics, owned, generation)
	var meta kmsg.ConsumerMemberMetadata
	if b.s.copies == nil || meta.ReadFrom(sticky) != nil {
		return sticky
	}
	own, _ := json.Marshal(b.s.offer()) // it has nothing that JSON lacks
	meta.UserData = slices.Concat(meta.UserData, ownData, own)
	return meta.AppendTo(nil)
}

func (b balancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	all, err := kgo.NewConsumerBalancer(b, members)
	return all, all.MemberTopics(), err
}

// Balance implements [kgo.ConsumerBalancerBalance].
func (b balancer) Balance(all *kgo.ConsumerBalancer, _ map[string]int32) kgo.IntoSyncAssignment {
	topic, members := b.s.blocksTopic(), make([]assign.Member, len(all.Members()))
	type claim struct{ member, generation int }
	claims := map[int]claim{} // a member that was taken for dead may still claim what another one has got
	for i := range members {
		_, meta := all.MemberAt(i)
		if _, own, ok := bytes.Cut(meta.UserData, ownData); ok {
			_ = json.Unmarshal(own, &members[i]) // or it has no copies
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
		if _, ok := claims[g]; !ok && len(claims) > 0 { // without any claim, the app only starts
			moving = append(moving, g)
		}
	}
	d := dealt{all.NewPlan(), map[string]assign.Share{}}
	for i, share := range assign.Shares(members, b.s.KeyGroups) {
		m, _ := all.MemberAt(i)
		for _, g := range share.Owns {
			d.plan.AddPartition(m, topic, int32(g))
			if c, ok := claims[g]; ok && c.member != i && members[i].Standbys > 0 { // it comes in the next round
				share.Follows = append(share.Follows, g)
			}
		}
		share.Moving = moving
		d.shares[m.MemberID] = share
	}
	d.plan.AdjustCooperative(all)
	return d
}

// dealt has the shares of all members, by their IDs.
type dealt struct {
	plan   *kgo.BalancePlan
	shares map[string]assign.Share
}

func (d dealt) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment {
	list := d.plan.IntoSyncAssignment()
	for i := range list {
		var a kmsg.ConsumerMemberAssignment
		if a.ReadFrom(list[i].MemberAssignment) == nil {
			a.UserData, _ = json.Marshal(d.shares[list[i].MemberID])
			list[i].MemberAssignment = a.AppendTo(nil)
		}
	}
	return list
}

func (b balancer) ParseSyncAssignment(assignment []byte) (map[string][]int32, error) {
	var a kmsg.ConsumerMemberAssignment
	var share assign.Share
	if a.ReadFrom(assignment) == nil {
		_ = json.Unmarshal(a.UserData, &share) // or the leader knows no standbys
	}
	b.s.standFor(share)
	b.s.moving(share.Moving)
	return b.GroupBalancer.ParseSyncAssignment(assignment)
}
