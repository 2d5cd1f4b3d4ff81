//! How certificates that somebody else issues come into use: cert-manager fills one Secret for each, and another one is what members
//! and clients read. Pure.
//!
//! An issuer that gets a new authority tells nobody but those whose certificates it signs from then on. In: both Secrets of each
//! certificate. Out: what those in use shall hold. Invariants:
//! - all trust every authority that any of them was ever told, until it ends;
//! - a certificate of another CA replaces its predecessor only after all pods have loaded that CA;
//! - clients see the server certificate of the old CA until it is about to expire.

use super::bundle::{Bundle, Vouched};
use super::{Data, SPREAD, margin};
use crate::view::Seconds;

/// One certificate.
#[derive(Clone, Copy)]
pub struct Handed<'a> {
    /// It is shown to clients, some of which read what they trust only when they start.
    pub to_clients: bool,
    /// What its Secret holds that is in use.
    pub used: Option<&'a Data>,
    /// What the issuer has put into the other.
    pub issued: Option<&'a Data>,
}

/// What the Secrets in use shall hold.
#[derive(Debug, PartialEq, Eq)]
pub struct InUse {
    /// A Secret's data for each certificate, in their order.
    pub secrets: Vec<Data>,
    /// Since when all of them trust all of these authorities.
    pub since: Seconds,
    /// One that was issued waits until clients trust its authority.
    pub waits: bool,
    /// When clients start to see the waiting server certificate.
    pub switch_at: Option<Seconds>,
}

/// Decides it. `more` are authorities that somebody names besides; `since` is what was last decided.
///
/// # Errors
/// The place of one that has neither been issued nor is in use.
pub fn hand_over(certificates: &[Handed<'_>], more: &Bundle, since: Option<Seconds>, now: Seconds) -> Result<InUse, usize> {
    let trusted =
        |data: Option<&Data>| data.and_then(|data| data.get("ca.crt")).map_or_else(Bundle::default, |text| Bundle::read(text));
    let told = certificates.iter().map(|one| trusted(one.issued)).chain(certificates.iter().map(|one| trusted(one.used)));
    let bundle = told.fold(Bundle::default(), Bundle::with).with(more.clone()).of_today(now);
    let widened = certificates.iter().any(|one| !trusted(one.used).covers(&bundle));
    let since = since.filter(|_| !widened).unwrap_or(now);
    let mut in_use = InUse { secrets: Vec::new(), since, waits: false, switch_at: None };
    for (at, one) in certificates.iter().enumerate() {
        let issued = one.issued.and_then(pair);
        let used = one.used.and_then(pair);
        let (certificate, key) = match (issued, used) {
            (None, None) => return Err(at),
            (Some(issued), None) => issued,
            (None, Some(used)) => used,
            (Some(issued), Some(used)) if issued == used => used,
            (Some(issued), Some(used)) => {
                let before = bundle.vouches(used.0);
                let known = bundle.vouches(issued.0).map(|vouched| vouched.authority)
                    == before.as_ref().map(|vouched| vouched.authority.clone());
                let latest = before.as_ref().map_or(now, replacement_time);
                let switch_at = if one.to_clients { latest } else { latest.min(since + SPREAD) };
                match known || now >= switch_at {
                    true => issued,
                    false => {
                        in_use.waits = true;
                        in_use.switch_at = in_use.switch_at.or(one.to_clients.then_some(switch_at));
                        used
                    }
                }
            }
        };
        let parts = [("tls.crt", certificate.to_vec()), ("tls.key", key.to_vec()), ("ca.crt", bundle.to_pem())];
        in_use.secrets.push(parts.into_iter().map(|(key, text)| (key.to_string(), text)).collect());
    }
    Ok(in_use)
}

fn pair(data: &Data) -> Option<(&[u8], &[u8])> {
    let entry = |key: &str| data.get(key).map(Vec::as_slice).filter(|text| !text.is_empty());
    // An issuer that does not tell its authority cannot be trusted by anybody.
    entry("ca.crt").and(entry("tls.crt").zip(entry("tls.key")))
}

/// Returns the latest time to replace a certificate, so that all pods load its successor before it expires.
fn replacement_time(vouched: &Vouched) -> Seconds {
    vouched.until - margin(vouched.ends - vouched.from).max(SPREAD)
}

#[cfg(test)]
mod tests {
    use super::super::bundle::tests::Signer;
    use super::*;

    const DAY: Seconds = 86_400;
    const NOW: Seconds = 1_800_000_000;

    fn data(signer: &Signer, names: &[&str], from: Seconds) -> Data {
        let (certificate, key) = signer.leaf(names, from, from + 90 * DAY);
        let parts = [("tls.crt", certificate), ("tls.key", key), ("ca.crt", signer.pem.clone())];
        parts.into_iter().map(|(key, text)| (key.to_string(), text.into_bytes())).collect()
    }

    /// The Secrets in use, as rounds leave them.
    #[derive(Default)]
    struct Store {
        more: Bundle,
        used: Vec<Data>,
        since: Option<Seconds>,
        waits: bool,
        switch_at: Option<Seconds>,
    }

    impl Store {
        fn round(&mut self, issued: &[Data], now: Seconds) {
            let one = |at: usize| Handed { to_clients: at == 0, used: self.used.get(at), issued: issued.get(at) };
            let next = hand_over(&(0..4).map(one).collect::<Vec<_>>(), &self.more, self.since, now).unwrap();
            (self.used, self.since, self.waits, self.switch_at) = (next.secrets, Some(next.since), next.waits, next.switch_at);
        }

        /// Everybody's certificate is worth something to everybody, by files of now and by those of `before`.
        fn all_trust_all(&self, before: &[Data], now: Seconds) {
            for shown in self.used.iter().chain(before) {
                for reader in self.used.iter().chain(before) {
                    let vouched = Bundle::read(&reader["ca.crt"]).vouches(&shown["tls.crt"]);
                    assert!(vouched.is_some_and(|vouched| vouched.until > now), "at {}", now - NOW);
                }
            }
        }
    }

    /// An issuer's authority is renewed, and certificates follow one by one, weeks apart. Nobody is ever refused, not by who still has
    /// the files of the round before; and clients that read what they trust only when they start have weeks for it.
    #[test]
    fn a_renewed_authority_locks_nobody_out() {
        let (old, new) = (Signer::new(NOW - 60 * DAY, NOW + 300 * DAY), Signer::new(NOW, NOW + 360 * DAY));
        let mut issued: Vec<Data> = (0..4).map(|_| data(&old, &["a"], NOW - 40 * DAY)).collect();
        let mut store = Store::default();
        store.round(&issued, NOW);
        assert_eq!(store.used[3]["tls.crt"], issued[3]["tls.crt"], "there was nothing before it");
        let started = store.used[2].clone();
        for (at, day) in [(0, 20), (1, 30), (3, 31), (2, 45)] {
            let renewed = NOW + day * DAY;
            issued[at] = data(&new, &["a"], renewed);
            for now in [renewed, renewed + 60, renewed + SPREAD, renewed + SPREAD + 60, renewed + 2 * DAY] {
                let before = store.used.clone();
                store.round(&issued, now);
                store.all_trust_all(&before, now);
                assert!(store.used.iter().all(|secret| Bundle::read(&secret["ca.crt"]).covers(&Bundle::read(new.pem.as_bytes()))));
                if day < 40 {
                    let server = Bundle::read(&started["ca.crt"]).vouches(&store.used[0]["tls.crt"]);
                    assert!(server.is_some(), "a client that started before is refused on day {day}");
                }
            }
        }
        assert!(!store.waits);
        assert!(store.used.iter().zip(&issued).all(|(used, issued)| used["tls.crt"] == issued["tls.crt"]), "all came into use");
        store.round(&issued, NOW + 300 * DAY);
        assert_eq!(Bundle::read(&store.used[0]["ca.crt"]), Bundle::read(new.pem.as_bytes()), "what ended is not trusted for ever");
    }

    #[test]
    fn server_certificate_of_a_new_ca_waits_until_the_old_one_nearly_expires() {
        let (old, new) = (Signer::new(NOW - DAY, NOW + 300 * DAY), Signer::new(NOW - DAY, NOW + 300 * DAY));
        let mut issued: Vec<Data> = (0..4).map(|_| data(&old, &["a"], NOW)).collect();
        let mut store = Store::default();
        store.round(&issued, NOW);
        issued[0] = data(&old, &["a"], NOW + 1);
        store.round(&issued, NOW + 1);
        assert_eq!(store.used[0]["tls.crt"], issued[0]["tls.crt"]);
        issued[0] = data(&new, &["a", "b"], NOW + 2);
        let deadline = NOW + 1 + 83 * DAY;
        for now in [NOW + 2, NOW + 2 + SPREAD, deadline - 1] {
            store.round(&issued, now);
            assert!(store.switch_at == Some(deadline) && store.used[0]["tls.crt"] != issued[0]["tls.crt"]);
        }
        store.round(&issued, deadline);
        assert!(!store.waits && store.switch_at.is_none() && store.used[0]["tls.crt"] == issued[0]["tls.crt"]);
    }

    #[test]
    fn peer_certificate_of_a_ca_from_the_bundle_is_used_at_once() {
        let (old, new) = (Signer::new(NOW - DAY, NOW + 300 * DAY), Signer::new(NOW - DAY, NOW + 300 * DAY));
        let mut issued: Vec<Data> = (0..4).map(|_| data(&old, &["a"], NOW)).collect();
        let mut store = Store { more: Bundle::read(new.pem.as_bytes()), ..Store::default() };
        store.round(&issued, NOW);
        assert!(Bundle::read(&store.used[2]["ca.crt"]).covers(&store.more));
        issued[1] = data(&new, &["a"], NOW + 31 * DAY);
        store.round(&issued, NOW + 31 * DAY);
        assert!(!store.waits && store.used[1]["tls.crt"] == issued[1]["tls.crt"]);
    }

    /// What 2790dfe left behind after an authority was renewed: cert-manager's own Secrets, of which one trusts the new authority alone
    /// and three the old one. All trust both at once, before anything else is issued.
    #[test]
    fn split_trust_is_mended() {
        let (old, new) = (Signer::new(NOW - 60 * DAY, NOW + 30 * DAY), Signer::new(NOW, NOW + 90 * DAY));
        let used = [data(&new, &["a"], NOW), data(&old, &["a"], NOW), data(&old, &[], NOW), data(&old, &[], NOW)];
        let mut store = Store { used: used.to_vec(), ..Store::default() };
        store.round(&[], NOW + 5);
        store.all_trust_all(&[], NOW + 5);
        assert!(store.used.iter().zip(&used).all(|(now, before)| now["tls.key"] == before["tls.key"]));
    }

    /// Nothing is there yet, or only half of it.
    #[test]
    fn what_is_missing_is_named() {
        let signer = Signer::new(NOW, NOW + DAY);
        let (whole, mut half) = (data(&signer, &["a"], NOW), data(&signer, &["a"], NOW));
        half.remove("ca.crt");
        let one = |issued| Handed { to_clients: false, used: None, issued };
        assert_eq!(hand_over(&[one(Some(&whole)), one(Some(&half))], &Bundle::default(), None, NOW), Err(1));
        assert_eq!(hand_over(&[one(None)], &Bundle::default(), None, NOW), Err(0));
    }
}
