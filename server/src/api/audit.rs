//! Builds the audit record of a call: who made it, from where, and how it ended.

use std::any::Any;
use std::sync::Arc;

use quorate_proto::etcdserverpb::LeaseGrantResponse;
use tonic::{Code, Status};

use super::audit_subject::{JsonObject, describe, revision_and_branch};
use super::counters::CODE_NAMES;
use super::{ApiContext, Method, authz::Caller, call_info::CallInfo};
use crate::net::Remote;
use crate::telemetry::audit_log::AuditLog;

/// The record of a call in progress. If it is dropped, it is logged as canceled.
pub(super) struct AuditRecord {
    log: Arc<AuditLog>,
    /// `None` once the record is logged.
    fields: Option<JsonObject>,
}

impl ApiContext {
    /// Starts the record of a call. Returns `None` if the call is not audited.
    pub(super) fn audit<'a>(
        &'a self,
        method: Method,
        info: CallInfo<'a>,
        request: &dyn Any,
    ) -> Option<impl Future<Output = Option<Box<AuditRecord>>> + Send + use<'a>> {
        let log = self.context.audit_log.as_ref()?;
        let mut fields = JsonObject::default();
        let (service, name, _) = method.labels();
        fields.text("service", service).text("method", name);
        describe(request, &mut fields);
        Some(Box::pin(async move {
            let (api, client) = info.origin.map_or(("grpc", info.client), |origin| (origin.api, Some(&origin.client)));
            let certificate = client.and_then(|client| client.common_name.as_deref()).unwrap_or_default();
            // The user is resolved first, because the call may invalidate its own token.
            let has_auth = self.context.shared.auth().is_on();
            let user = match has_auth {
                true => self.identity(&Caller::of(info)).await.map(|who| who.user).unwrap_or_default(),
                false => certificate.into(),
            };
            if log.is_excluded(&user) {
                return None;
            }
            if has_auth && user.is_empty() {
                // Otherwise a client without credentials could crowd out other records.
                fields.keep_first_key();
            }
            fields.text("api", api).text("user", &user);
            if !certificate.is_empty() {
                fields.text("certificate", certificate);
            }
            match client.map(|client| &client.remote) {
                Some(Remote::Tcp(address)) => fields.plain("address", address),
                _ => fields.text("address", "unix"),
            };
            Some(Box::new(AuditRecord { log: log.clone(), fields: Some(fields) }))
        }))
    }
}

impl AuditRecord {
    /// Logs the result. `revision` is the member's, and is used unless `response` has its own.
    pub(super) fn finish(mut self, result: Result<&dyn Any, &Status>, revision: i64) {
        let Some(mut fields) = self.fields.take() else { return };
        let (own_revision, succeeded) = result.map(revision_and_branch).unwrap_or_default();
        fields.literal("revision", own_revision.unwrap_or(revision));
        if let Some(succeeded) = succeeded {
            fields.literal("succeeded", succeeded);
        }
        if let Some(granted) = result.ok().and_then(|response| response.downcast_ref::<LeaseGrantResponse>()) {
            fields.id("lease", granted.id);
        }
        if let Err(status) = result {
            fields.text("error", status.message());
        }
        self.append(fields, result.err().map_or(Code::Ok, Status::code));
    }

    /// Logs one event of a stream, in addition to the record of its end. `request` is the client's message.
    pub(super) fn log_event(&self, event: &str, request: &dyn Any, rejection: Option<&Status>, revision: i64) {
        let mut fields = self.fields.clone().unwrap_or_default();
        describe(request, fields.text("event", event));
        Self { log: self.log.clone(), fields: Some(fields) }.finish(rejection.map_or(Ok(&()), Err), revision);
    }

    fn append(&self, mut fields: JsonObject, code: Code) {
        fields.text("result", CODE_NAMES[code as usize]).plain("time", format_args!("{:.6}", jiff::Timestamp::now()));
        self.log.append(&fields.into_line());
    }
}

impl Drop for AuditRecord {
    fn drop(&mut self) {
        if let Some(fields) = self.fields.take() {
            self.append(fields, Code::Cancelled);
        }
    }
}
