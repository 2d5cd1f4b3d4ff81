//! Certificates of mode SelfSigned: one authority per cluster, four leaves, renewed and rotated with overlap. Pure but for the keys'
//! randomness: time comes in as a value, Secrets' contents go out. Those that somebody else issues are `issued`'s.
//!
//! A change of authority takes three steps, each long enough for every pod to have read the last one's files:
//! ```text
//!   Steady      trusted: current                 leaves by: current
//!   Announcing  trusted: current, next           leaves by: current
//!   Retiring    trusted: current, previous       leaves by: current (the former next)
//! ```
//! The announcement lasts until shortly before the current CA expires, because some clients read
//! their CAs only at startup. Cross-signing cannot serve them: the CAs allow no intermediate. A
//! request that begins with `now` ends the announcement early, and `now-distrust` the retirement.
//! A leaf is valid for at most a third of its CA's lifetime, so a retirement ends before the new CA
//! is due for rotation.
//!
//! If the current CA's key is lost, an announcement starts. Its certificates are kept meanwhile, and the
//! next CA signs only those that are missing or about to expire.
//!
//! Invariant: at each moment, everyone's leaf is signed by an authority that everyone trusts, also while files of the step before
//! are still in use.

use std::collections::BTreeMap;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, SerialNumber,
};
use x509_parser::pem::parse_x509_pem;

use self::bundle::Bundle;
pub use crate::build::{Leaf, leaves};
use crate::names::Reason;
use crate::spec::ValidatedCluster;
use crate::view::Seconds;

pub mod bundle;
pub mod issued;

const DAY: Seconds = 86_400;
/// Clocks of a cluster's machines differ a little.
const SKEW: Seconds = 300;
/// How long kubelets may take to show pods the new content of a Secret, with much to spare.
const SPREAD: Seconds = 600;
/// The prefix of a request that does not wait for clients.
const HURRY: &str = "now";
/// The prefix of a request that also drops the previous CA early.
const DISTRUST: &str = "now-distrust";

/// A Secret's data.
pub type Data = BTreeMap<String, Vec<u8>>;

/// Something about certificates went wrong.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Making or signing.
    #[error("cannot generate a certificate: {0}")]
    Make(#[from] rcgen::Error),
    /// What is stored cannot be read. Replacing the authority would cut all clients off, so nobody does that unasked.
    #[error("secret {secret} has no usable {key}: restore it, or delete the secret to get a new one")]
    Stored {
        /// The Secret.
        secret: String,
        /// The entry.
        key: &'static str,
    },
}

/// How far a change of authority is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rotation {
    /// There is one authority.
    Steady,
    /// All learn to trust the next one.
    Announcing,
    /// The next one signs; the previous is still trusted.
    Retiring,
}

impl Rotation {
    /// The name that the status shows.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Steady => Reason::Steady.as_str(),
            Self::Announcing => Reason::Announcing.as_str(),
            Self::Retiring => Reason::Retiring.as_str(),
        }
    }
}

/// A certificate and its key, PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pair {
    certificate: String,
    key: String,
}

/// The authority with its neighbours in time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authority {
    /// Its key is empty if it was lost.
    current: Pair,
    next: Option<Pair>,
    /// Holds several certificates only after a key was lost during a rotation.
    previous: Option<String>,
    /// When the step of the rotation began.
    since: Seconds,
    /// What last asked for a rotation by hand.
    asked: String,
}

impl Authority {
    /// Reads the Secret. Returns `None` if it is missing or empty.
    pub fn read(secret: &str, data: Option<&Data>, since: Seconds, asked: &str) -> Result<Option<Self>, Error> {
        let Some(data) = data else { return Ok(None) };
        let text = |key: &'static str| data.get(key).and_then(|bytes| String::from_utf8(bytes.clone()).ok());
        let pair = |certificate: &'static str, key: &'static str| {
            let pair = Pair { certificate: text(certificate)?, key: text(key)? };
            (KeyPair::from_pem(&pair.key).is_ok() && bounds(&pair.certificate).is_some()).then_some(pair)
        };
        let is_blank = |key: &str| data.get(key).is_none_or(|bytes| bytes.trim_ascii().is_empty());
        let current = match (is_blank("ca.crt"), is_blank("ca.key")) {
            (true, true) => return Ok(None),
            (false, true) => {
                text("ca.crt").filter(|pem| bounds(pem).is_some()).map(|certificate| Pair { certificate, key: String::new() })
            }
            (_, false) => pair("ca.crt", "ca.key"),
        };
        let current = current.ok_or_else(|| Error::Stored { secret: secret.into(), key: "ca.crt and ca.key" })?;
        let previous = text("previous.crt").filter(|text| bounds(text).is_some());
        Ok(Some(Self { current, next: pair("next.crt", "next.key"), previous, since, asked: asked.into() }))
    }

    /// Recovers the CA, without its key, from the `ca.crt` of a certificate's Secret. That file lists the
    /// current CA first. All others in it stay trusted.
    pub fn without_key(trusted: &[u8], asked: &str, now: Seconds) -> Option<Self> {
        let (first, rest) = Bundle::read(trusted).split_first()?;
        let current = Pair { certificate: first.to_text(), key: String::new() };
        let previous = Some(rest.of_today(now).to_text()).filter(|pem| !pem.is_empty());
        Some(Self { current, next: None, previous, since: now, asked: asked.into() })
    }

    /// The authority as it should be by now. `asked` changes when somebody wants another authority.
    pub fn advance(known: Option<Self>, cluster: &ValidatedCluster, asked: &str, now: Seconds) -> Result<Self, Error> {
        let lifetime = lifetime(cluster);
        let make = |until| authority(&cluster.name, now, until);
        let Some(mut known) = known else {
            return Ok(Self { current: make(now + lifetime)?, next: None, previous: None, since: now, asked: asked.into() });
        };
        let waited = now - known.since;
        // A request to hurry counts as served only when it has ended a step.
        let hurry = known.is_hurried_by(asked);
        // Clients may load the next CA long before it signs, and their copy must last as long as it does.
        let announced_until = known.not_after().max(now) + lifetime;
        let held = SPREAD + DAY * Seconds::from(cluster.spec.tls.certificate_days);
        let forgotten = Bundle::read(known.previous.as_deref().unwrap_or_default().as_bytes()).of_today(now) == Bundle::default();
        match known.rotation() {
            _ if known.has_lost_key() && known.next.is_none() => (known.next, known.since) = (Some(make(announced_until)?), now),
            Rotation::Steady if known.asked != asked || due(&known.current.certificate, now) => {
                known.next = Some(make(announced_until)?);
                known.since = now;
                if !hurry {
                    known.asked = asked.into();
                }
            }
            Rotation::Announcing if known.announcement_end(asked).is_some_and(|end| now >= end) => {
                known.switch(lifetime, now)?;
                known.asked = asked.into();
            }
            // A late request to complete the rotation must neither drop the old CA nor start another rotation.
            Rotation::Retiring if hurry && !asked.starts_with(DISTRUST) => known.asked = asked.into(),
            Rotation::Retiring if hurry && waited >= SPREAD => {
                (known.previous, known.since, known.asked) = (None, now, asked.into())
            }
            // By then nothing is valid that the previous one signed. The present one must not end over that.
            Rotation::Retiring if waited >= held || forgotten || (waited >= SPREAD && due(&known.current.certificate, now)) => {
                known.previous = None;
                known.since = now;
            }
            _ => (),
        }
        Ok(known)
    }

    fn is_hurried_by(&self, asked: &str) -> bool {
        self.asked != asked && asked.starts_with(HURRY)
    }

    /// Returns when the next CA starts to sign, if one is announced. `asked` is the user's request.
    fn announcement_end(&self, asked: &str) -> Option<Seconds> {
        let (from, until) = bounds(&self.next.as_ref()?.certificate)?;
        let (earliest, expiry) = (self.since + SPREAD, self.not_after());
        // The margin lets an outage of the operator pass before any certificate expires.
        let latest = (expiry - margin(expiry - self.since).max(SPREAD)).min(renewal_time(from, until));
        Some(if self.is_hurried_by(asked) { earliest } else { latest.max(earliest) }.min(expiry))
    }

    /// Makes the next CA the current one, and limits its validity to `lifetime` from now.
    fn switch(&mut self, lifetime: Seconds, now: Seconds) -> Result<(), Error> {
        if let Some(next) = self.next.take() {
            let name = common_name(next.certificate.as_bytes()).unwrap_or_default();
            let until = not_after(&next.certificate).min(now + lifetime);
            let reissued = self_sign(&name, &KeyPair::from_pem(&next.key)?, now, until)?;
            let replaced = std::mem::replace(&mut self.current, reissued).certificate;
            self.previous = Some(replaced + self.previous.as_deref().unwrap_or_default());
            self.since = now;
        }
        Ok(())
    }

    /// Ends an announcement if the Secret `server` already holds a certificate of the next CA, because
    /// clients then gain nothing from it.
    pub fn skip_useless_wait(mut self, cluster: &ValidatedCluster, server: &Data, now: Seconds) -> Result<Self, Error> {
        let is_of_next = self.next.as_ref().is_some_and(|next| usable_pair(server, &next.certificate).is_some());
        if self.has_lost_key() && is_of_next && now - self.since >= SPREAD {
            self.switch(lifetime(cluster), now)?;
        }
        Ok(self)
    }

    /// Starts the waiting period of the current step again.
    pub fn restart_step(&mut self, now: Seconds) {
        self.since = now;
    }

    /// Returns true if the current CA cannot sign.
    pub fn has_lost_key(&self) -> bool {
        self.current.key.is_empty()
    }

    /// Returns when the next CA replaces the certificate in the Secret `server`, if one is announced.
    pub fn switches_at(&self, asked: &str, server: &Data) -> Option<Seconds> {
        let end = self.announcement_end(asked)?;
        let kept = self.inherited(server).and_then(|(certificate, _)| bounds(certificate));
        let replaced = kept.map_or(self.since, |(from, until)| until - margin(until - from));
        Some(if self.has_lost_key() { end.min(replaced) } else { end })
    }

    /// Returns true if the Secret `data` holds a key and its certificate from one of the trusted CAs.
    pub fn accepts(&self, data: &Data) -> bool {
        usable_pair(data, &self.bundle()).is_some()
    }

    /// Returns true if the `ca.crt` of the Secret `data` holds all trusted CAs.
    pub fn is_trusted_by(&self, data: &Data) -> bool {
        data.get("ca.crt").is_some_and(|pem| Bundle::read(pem).covers(&Bundle::read(self.bundle().as_bytes())))
    }

    /// Returns the certificate and the key of the CA that signs.
    pub fn signer(&self) -> (&str, &str) {
        let pair = self.next.as_ref().filter(|_| self.has_lost_key()).unwrap_or(&self.current);
        (&pair.certificate, &pair.key)
    }

    /// Returns the certificate and key in the Secret `data`, if their CA has lost its key.
    fn inherited<'a>(&self, data: &'a Data) -> Option<(&'a str, &'a str)> {
        let keyless =
            self.has_lost_key().then(|| self.current.certificate.clone() + self.previous.as_deref().unwrap_or_default())?;
        usable_pair(data, &keyless)
    }

    /// How far a change is.
    pub fn rotation(&self) -> Rotation {
        match (&self.next, &self.previous) {
            (Some(_), _) => Rotation::Announcing,
            (None, Some(_)) => Rotation::Retiring,
            (None, None) => Rotation::Steady,
        }
    }

    /// When the step began.
    pub fn since(&self) -> Seconds {
        self.since
    }

    /// What last asked for a rotation.
    pub fn asked(&self) -> &str {
        &self.asked
    }

    /// When the current authority ends.
    pub fn not_after(&self) -> Seconds {
        bounds(&self.current.certificate).map_or(0, |(_, until)| until)
    }

    /// Another should have been announced by now.
    pub fn is_due(&self, now: Seconds) -> bool {
        self.rotation() == Rotation::Steady && due(&self.current.certificate, now)
    }

    /// All that is to be trusted.
    pub fn bundle(&self) -> String {
        let next = self.next.as_ref().map(|pair| pair.certificate.as_str());
        [Some(self.current.certificate.as_str()), next, self.previous.as_deref()].into_iter().flatten().collect()
    }

    /// The Secret's data.
    pub fn data(&self) -> Data {
        let mut data = Data::new();
        let mut put = |key: &str, text: &str| drop(data.insert(key.into(), text.as_bytes().to_vec()));
        put("ca.crt", &self.current.certificate);
        if !self.has_lost_key() {
            put("ca.key", &self.current.key);
        }
        if let Some(next) = &self.next {
            put("next.crt", &next.certificate);
            put("next.key", &next.key);
        }
        if let Some(previous) = &self.previous {
            put("previous.crt", previous);
        }
        data
    }

    /// A leaf's Secret as it should be: the stored one while it serves, with the bundle of the day.
    pub fn leaf(&self, leaf: &Leaf, days: Seconds, stored: Option<&Data>, now: Seconds) -> Result<(Data, Seconds), Error> {
        let purpose = crate::short_hash(format!("{leaf:?} {days} {}", self.signer().0).as_bytes());
        let text = |key: &str| stored.and_then(|data| std::str::from_utf8(data.get(key)?).ok());
        let kept = stored.filter(|_| text("purpose") == Some(purpose.as_str())).and_then(|data| usable_pair(data, self.signer().0));
        let kept = kept.filter(|(certificate, _)| !due(certificate, now));
        let inherited = stored.and_then(|data| self.inherited(data)).filter(|(certificate, _)| {
            common_name(certificate.as_bytes()).as_ref() == Some(&leaf.common_name)
                && bounds(certificate).is_some_and(|(from, until)| !soon(until - from, until, now))
        });
        let purpose = inherited.map_or(purpose, |_| text("purpose").unwrap_or_default().into());
        let (certificate, key) = match inherited.or(kept) {
            Some((certificate, key)) => (certificate.to_string(), key.to_string()),
            None => self.sign(leaf, days, now)?,
        };
        let until = bounds(&certificate).map_or(0, |(_, until)| until);
        let parts = [("tls.crt", certificate), ("tls.key", key), ("ca.crt", self.bundle()), ("purpose", purpose)];
        Ok((parts.into_iter().map(|(key, text)| (key.to_string(), text.into_bytes())).collect(), until))
    }

    fn sign(&self, leaf: &Leaf, days: Seconds, now: Seconds) -> Result<(String, String), Error> {
        let (authority, key) = self.signer();
        let issuer = Issuer::from_ca_cert_pem(authority, KeyPair::from_pem(key)?)?;
        let mut params = CertificateParams::new(leaf.names.clone())?;
        params.distinguished_name.push(DnType::CommonName, leaf.common_name.clone());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        // The server calls itself through its JSON gateway, and members call each other: both ends of a call.
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if leaf.server {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        // No leaf outlives its authority, nor the time for which that is trusted after the next one has begun to sign.
        params.use_authority_key_identifier_extension = true;
        let third = bounds(authority).map_or(0, |(from, until)| (until - from) / 3);
        set_bounds(&mut params, now - SKEW, (now + (days * DAY).min(third)).min(not_after(authority)));
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key, &issuer)?;
        Ok((certificate.pem(), key.serialize_pem()))
    }
}

fn lifetime(cluster: &ValidatedCluster) -> Seconds {
    Seconds::from(cluster.spec.tls.authority_days) * DAY
}

/// Returns the certificate and key in the Secret `data` if they match, and one of `authorities` signed the certificate.
fn usable_pair<'a>(data: &'a Data, authorities: &str) -> Option<(&'a str, &'a str)> {
    let text = |key: &str| std::str::from_utf8(data.get(key)?).ok();
    let (certificate, key) = (text("tls.crt")?, text("tls.key")?);
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).ok()?;
    let is_match = *pem.parse_x509().ok()?.public_key().subject_public_key.data == *KeyPair::from_pem(key).ok()?.public_key_raw();
    (is_match && Bundle::read(authorities.as_bytes()).vouches(certificate.as_bytes()).is_some()).then_some((certificate, key))
}

fn authority(cluster: &str, now: Seconds, until: Seconds) -> Result<Pair, Error> {
    // The time tells two authorities of a cluster apart, also for software that looks issuers up by name.
    self_sign(&format!("{cluster}-ca-{now}"), &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?, now, until)
}

fn self_sign(name: &str, key: &KeyPair, now: Seconds, until: Seconds) -> Result<Pair, Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::OrganizationName, "quorate");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
    set_bounds(&mut params, now - SKEW, until);
    Ok(Pair { certificate: params.self_signed(key)?.pem(), key: key.serialize_pem() })
}

fn set_bounds(params: &mut CertificateParams, from: Seconds, until: Seconds) {
    let at = |seconds: Seconds| std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds.max(0).unsigned_abs());
    params.not_before = at(from).into();
    params.not_after = at(until).into();
    params.serial_number = Some(SerialNumber::from(rand::random::<u64>() >> 1));
}

/// From when until when the first certificate of a PEM text is valid.
fn bounds(pem: &str) -> Option<(Seconds, Seconds)> {
    let (_, pem) = parse_x509_pem(pem.as_bytes()).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let validity = certificate.validity();
    Some((validity.not_before.timestamp(), validity.not_after.timestamp()))
}

/// Whom a certificate names; of several names the last, as members take it.
pub fn common_name(pem: &[u8]) -> Option<String> {
    let (_, pem) = parse_x509_pem(pem).ok()?;
    let certificate = pem.parse_x509().ok()?;
    let name = certificate.subject().iter_common_name().last()?.as_str().ok()?;
    Some(name.to_string())
}

/// Returns the hexadecimal serial number of a certificate and the end of its validity.
pub fn serial_and_end(pem: &[u8]) -> Option<(String, Seconds)> {
    let (_, pem) = parse_x509_pem(pem).ok()?;
    let certificate = pem.parse_x509().ok()?;
    Some((certificate.serial.to_str_radix(16), certificate.validity().not_after.timestamp()))
}

/// When a certificate ends; 0 for what is none.
pub fn not_after(pem: &str) -> Seconds {
    bounds(pem).map_or(0, |(_, until)| until)
}

/// So little is left until then that whoever renews what lasts for so long should have: a tenth of that, seven days at most.
pub fn soon(lasts: Seconds, until: Seconds, now: Seconds) -> bool {
    now >= until - margin(lasts)
}

fn margin(lifetime: Seconds) -> Seconds {
    (lifetime / 10).min(7 * DAY)
}

/// Two thirds of its time are over.
pub fn due(pem: &str, now: Seconds) -> bool {
    bounds(pem).is_none_or(|(from, until)| now >= renewal_time(from, until))
}

fn renewal_time(from: Seconds, until: Seconds) -> Seconds {
    from + (until - from) / 3 * 2
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::sample;
    use crate::spec::validate;

    const NOW: Seconds = 1_800_000_000;

    fn cluster() -> ValidatedCluster {
        validate(&sample(), Some("q:1")).unwrap()
    }

    fn advance(known: Option<Authority>, asked: &str, now: Seconds) -> Authority {
        Authority::advance(known, &cluster(), asked, now).unwrap()
    }

    fn leaf_of(authority: &Authority, stored: Option<&Data>, now: Seconds) -> Data {
        authority.leaf(&leaves(&cluster())[0], 90, stored, now).unwrap().0
    }

    fn signed_by(leaf: &Data, authority: &str) -> bool {
        let (_, leaf) = parse_x509_pem(&leaf["tls.crt"]).unwrap();
        let (_, authority) = parse_x509_pem(authority.as_bytes()).unwrap();
        let (leaf, authority) = (leaf.parse_x509().unwrap(), authority.parse_x509().unwrap());
        leaf.issuer() == authority.subject()
    }

    /// A leaf is kept while it serves, and made anew when it gets old, loses its purpose, or its Secret is damaged.
    #[test]
    fn leaves_are_renewed() {
        let authority = advance(None, "", NOW);
        let first = leaf_of(&authority, None, NOW);
        assert!(signed_by(&first, &authority.current.certificate));
        assert_eq!(leaf_of(&authority, Some(&first), NOW + 59 * DAY), first);
        assert_ne!(leaf_of(&authority, Some(&first), NOW + 61 * DAY), first);
        let other = leaves(&ValidatedCluster { name: "other".into(), ..cluster() });
        assert_ne!(authority.leaf(&other[0], 90, Some(&first), NOW).unwrap().0, first);
        // Whoever renews it elsewhere is late when a tenth, or seven days, are left.
        let (from, until) = bounds(&String::from_utf8_lossy(&first["tls.crt"])).unwrap();
        let late = |days| soon(until - from, until, NOW + days * DAY);
        assert!(!late(82) && late(84) && late(1000));
        let damaged = Data::from_iter([("tls.crt".to_string(), b"x".to_vec())]);
        assert!(leaf_of(&authority, Some(&damaged), NOW).contains_key("tls.key"));
        // Somebody puts a pair of their own there, or mixes two.
        let theirs = leaf_of(&advance(None, "", NOW + 1), None, NOW);
        let mut swapped = first.clone();
        swapped.extend(["tls.crt", "tls.key"].map(|key| (key.to_string(), theirs[key].clone())));
        assert!(signed_by(&leaf_of(&authority, Some(&swapped), NOW), &authority.current.certificate));
        let mut mixed = first.clone();
        mixed.insert("tls.key".into(), theirs["tls.key"].clone());
        assert_ne!(leaf_of(&authority, Some(&mixed), NOW)["tls.crt"], first["tls.crt"]);
    }

    /// Through a whole rotation, a leaf of any step is trusted by the bundles of that step and of both its neighbours.
    #[test]
    fn rotation_overlaps() {
        let mut steps = vec![advance(None, "", NOW)];
        let mut now = NOW;
        for (asked, wait) in [("now-1", 0), ("now-1", SPREAD), ("now-1", SPREAD + 90 * DAY)] {
            now += wait;
            let known = steps.last().cloned();
            steps.push(advance(known, asked, now));
        }
        use Rotation::{Announcing, Retiring, Steady};
        assert_eq!(steps.iter().map(Authority::rotation).collect::<Vec<_>>(), [Steady, Announcing, Retiring, Steady]);
        assert_ne!(steps[0].current, steps[3].current);
        let trusts = |bundle: &str, signer: &Authority| {
            Bundle::read(bundle.as_bytes()).vouches(&leaf_of(signer, None, signer.since)["tls.crt"]).is_some()
        };
        for pair in steps[..3].windows(2) {
            assert!(trusts(&pair[0].bundle(), &pair[1]) && trusts(&pair[1].bundle(), &pair[0]));
        }
        assert!(!trusts(&steps[3].bundle(), &steps[0]), "at the end the first one is out");
        // What is stored is what is read.
        for step in &steps {
            assert_eq!(Authority::read("s", Some(&step.data()), step.since, &step.asked).unwrap().as_ref(), Some(step));
        }
    }

    #[test]
    fn client_that_never_restarts_is_served_until_the_last_week_of_its_ca() {
        for (asked, started) in [("please", NOW + 1), ("", NOW + 2500 * DAY)] {
            let steady = advance(None, "", NOW);
            let announced = advance(Some(steady.clone()), asked, started);
            let deadline = steady.not_after() - 7 * DAY;
            assert_eq!(announced.switches_at(asked, &Data::new()), Some(deadline));
            // Returns until when a client with the bundle of `loaded` accepts the certificate that `signer` issues at `now`.
            let accepted_until = |loaded: &Authority, signer: &Authority, now| {
                let bundle = Bundle::read(loaded.bundle().as_bytes());
                bundle.vouches(&leaf_of(signer, None, now)["tls.crt"]).map(|vouched| vouched.authority.until())
            };
            let last = advance(Some(announced.clone()), asked, deadline - 1);
            assert_eq!(accepted_until(&steady, &last, deadline - 1), Some(steady.not_after()));
            let switched = advance(Some(last), asked, deadline);
            assert_eq!((switched.rotation(), switched.not_after()), (Rotation::Retiring, deadline + 3650 * DAY));
            assert!(accepted_until(&announced, &switched, deadline) >= Some(switched.not_after()), "one restart is enough");
        }
    }

    #[test]
    fn each_request_to_hurry_ends_one_step() {
        let steady = advance(None, "", NOW);
        let announced = advance(Some(steady.clone()), "please", NOW + 1);
        assert_eq!(announced.switches_at("now-1", &Data::new()), Some(NOW + 1 + SPREAD));
        assert_eq!(advance(Some(announced.clone()), "now-1", NOW + SPREAD).rotation(), Rotation::Announcing);
        let switched = advance(Some(announced), "now-1", NOW + DAY);
        assert_eq!(advance(Some(switched.clone()), "now-1", NOW + 2 * DAY).rotation(), Rotation::Retiring);
        let late = advance(Some(switched.clone()), "now-late", NOW + 2 * DAY);
        assert_eq!((late.rotation(), late.asked.as_str()), (Rotation::Retiring, "now-late"));
        assert_eq!(advance(Some(switched.clone()), "now-distrust", NOW + DAY + 1).rotation(), Rotation::Retiring);
        let ended = advance(Some(switched), "now-distrust", NOW + 2 * DAY);
        assert!(!ended.bundle().contains(&steady.current.certificate), "a leaked CA is no longer trusted");
        assert_eq!(advance(Some(ended), "now-distrust", NOW + 3 * DAY).rotation(), Rotation::Steady);
    }

    /// Years of any authority and leaf that the definition allows: the authority that signs never ends before the next one does, and
    /// no leaf that a client still holds outlives the trust in it.
    #[test]
    fn authorities_follow_each_other() {
        for (authority_days, certificate_days) in
            [(2, 90), (3, 1), (30, 30), (90, 90), (100, 90), (120, 90), (365, 3650), (3650, 90)]
        {
            let mut spec = sample();
            (spec.spec.tls.authority_days, spec.spec.tls.certificate_days) = (authority_days, certificate_days);
            let cluster = validate(&spec, Some("q:1")).unwrap();
            let step = (Seconds::from(authority_days) * DAY / 60).clamp(600, 5 * DAY);
            let (mut known, mut now, mut held) = (None, NOW, Vec::<(String, Seconds)>::new());
            let mut asked = String::new();
            for round in 0..400 {
                // The user sometimes hurries an announcement, but never a retirement.
                if authority_days == 90
                    && round % 37 == 0
                    && known.as_ref().is_some_and(|known: &Authority| known.previous.is_none())
                {
                    asked = format!("now-{round}");
                }
                let authority = Authority::advance(known, &cluster, &asked, now).unwrap();
                let what = format!("{authority_days} {certificate_days} round {round}: {:?}", authority.rotation());
                assert!(authority.not_after() > now, "the authority ended: {what}");
                let (leaf, until) = authority.leaf(&leaves(&cluster)[0], Seconds::from(certificate_days), None, now).unwrap();
                assert!(until > now && leaf.contains_key("tls.crt"), "{what}");
                held.push((authority.current.certificate.clone(), until));
                held.retain(|(_, until)| *until > now);
                let bundle = authority.bundle();
                assert!(held.iter().all(|(signer, _)| bundle.contains(signer)), "a leaf is cut off: {what}");
                known = Some(authority);
                now += step;
            }
        }
    }

    /// An operator that was away, or told to rest, until the authority had ended lets the next one sign at once.
    #[test]
    fn an_authority_that_ended_is_followed_at_once() {
        let steady = advance(None, "", NOW);
        let late = steady.not_after() + DAY;
        let announced = advance(Some(steady), "", late);
        assert_eq!(announced.rotation(), Rotation::Announcing);
        let signs = advance(Some(announced), "", late + 60);
        assert_eq!(signs.rotation(), Rotation::Retiring);
        assert!(signs.not_after() > late);
    }

    /// A damaged authority is an error and never silently replaced.
    #[test]
    fn damage_is_named() {
        let mut data = advance(None, "", NOW).data();
        data.insert("ca.key".into(), b"junk".to_vec());
        assert!(matches!(Authority::read("kv-ca", Some(&data), 0, ""), Err(Error::Stored { .. })));
    }
}
