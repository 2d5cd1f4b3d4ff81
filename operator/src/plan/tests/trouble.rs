//! What happens to a cluster in a random history.

use super::*;

impl Model {
    /// Something happens. Nothing here takes a majority's data away, or what is needed to copy it.
    pub(super) fn trouble(&mut self) {
        let slot = u32::try_from(self.dice.below(7)).unwrap();
        let spare = {
            let voters = self.voters().count();
            let kept =
                |member: &&ModelMember| self.holds_data(member) && !self.volumes[&member.slot].terminating && member.behind == 0;
            let whole = self.voters().filter(kept).count();
            voters >= 3 && whole > voters / 2 + 1
        };
        let calm = self.task.is_none();
        match self.dice.below(18) {
            0 | 1 => {
                if let Some(pod) = self.pods.get_mut(&slot) {
                    pod.terminating = true;
                    self.note(format!("pod {slot} is killed"));
                }
            }
            2 if spare && calm => {
                if let Some(volume) = self.volumes.get_mut(&slot) {
                    volume.terminating = true;
                    if let Some(pod) = self.pods.get_mut(&slot) {
                        pod.terminating = true;
                    }
                    self.note(format!("volume {slot} is deleted with its pod"));
                }
            }
            3 if spare && calm => {
                if let Some(volume) = self.volumes.get_mut(&slot)
                    && let Disk::Of(id) = volume.disk
                {
                    volume.disk = Disk::Damaged(id);
                    if let Some(pod) = self.pods.get_mut(&slot) {
                        pod.starting = 1;
                    }
                    self.note(format!("volume {slot} is damaged"));
                }
            }
            4 | 5 => {
                let rounds = 1 + self.dice.below(20);
                if let Some(pod) = self.pods.get_mut(&slot) {
                    pod.cut = rounds;
                    self.note(format!("pod {slot} is cut off"));
                }
            }
            6 => {
                self.template += 1;
                self.broken = self.dice.one_in(3).then_some(self.template);
                self.resizes = self.broken.is_none() && self.dice.one_in(3);
                self.resize_works = !self.dice.one_in(3);
                self.note(format!("template {} (broken: {:?})", self.template, self.broken));
            }
            7 | 8 => {
                self.wish.replicas = [0, 1, 3, 3, 5, 5, 7][usize::try_from(self.dice.below(7)).unwrap()];
                self.note(format!("wish {}", self.wish.replicas));
            }
            9 => self.wish.paused = self.dice.one_in(3),
            10 => self.wish.delete_scaled_volumes = !self.dice.one_in(4),
            // With a task under way that would start two stores by hand.
            11 if self.formed && calm => {
                // Somebody scales the StatefulSet by hand.
                self.replicas = u32::try_from(self.dice.below(8)).unwrap();
                self.note(format!("hand: {} pods", self.replicas));
            }
            12 => self.disaster(),
            13 if self.request.is_none() && calm && self.formed => {
                self.fills_in = if self.dice.one_in(4) { None } else { Some(self.dice.below(6)) };
                let keep = self.dice.one_in(2);
                self.ask(PendingTask::Restore { keep });
            }
            15 if spare && calm => {
                let now = self.now;
                if let Some(pod) = self.pods.get_mut(&slot) {
                    (pod.off, pod.terminating) = (Some(now), true);
                    self.note(format!("the node of pod {slot} is off for good"));
                }
            }
            14 if !calm => {
                self.withdrawn = true;
                self.note("withdrawn".into());
            }
            17 => {
                self.class = [0, 1, 2, MISSING_CLASS][usize::try_from(self.dice.below(4)).unwrap()];
                self.note(format!("storage class {}", self.class));
            }
            16 => {
                self.deaf = 1 + self.dice.below(80);
                self.note(format!("the operator hears nobody for {} rounds", self.deaf));
                // Somebody takes that for a loss.
                if self.formed && calm && self.request.is_none() && self.dice.one_in(2) {
                    self.ask(PendingTask::Recover { slot: None, keep: true });
                }
            }
            _ => (),
        }
    }
}
