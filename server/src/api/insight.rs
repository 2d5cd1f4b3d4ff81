//! `quorate.insight.v1.Insight`: what fills this member's store, and who writes to it.
//!
//! In: how keys are to be put together. Out: counts. Both answers are this member's own: no quorum is asked. A walk over the history takes
//! at most a quarter of a core, however large it is, and a few megabytes; it ends with the call.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use quorate_insight::usage::{Row, Summary};
use quorate_proto::insight as pb;
use tonic::{Request, Response, Status};

use super::{
    ApiContext, Method,
    context::{CountingSender, LearnerPolicy},
    stream::GeneratorStream,
};

/// Bytes of history that are read at once.
const PAGE: usize = 1 << 20;
/// Pauses between pages, in times that a page took.
const PAUSE: u32 = 3;
/// Between two words about how far a walk is.
const PROGRESS: Duration = Duration::from_secs(1);

/// The service.
pub struct Insight(pub Arc<ApiContext>);

#[tonic::async_trait]
impl pb::insight_server::Insight for Insight {
    type UsageStream = GeneratorStream<pb::UsageResponse>;

    async fn usage(&self, request: Request<pb::UsageRequest>) -> Result<Response<Self::UsageStream>, Status> {
        self.0
            .stream(Method::Usage, request, LearnerPolicy::Serves, |ctx, _, request, out| async move {
                out.received();
                usage(&ctx, &request, out).await
            })
            .await
    }

    type ActivityStream = GeneratorStream<pb::ActivityResponse>;

    async fn activity(&self, request: Request<pb::ActivityRequest>) -> Result<Response<Self::ActivityStream>, Status> {
        self.0
            .stream(Method::Activity, request, LearnerPolicy::Serves, |ctx, _, request, out| async move {
                out.received();
                ctx.tell_activity(request, out).await
            })
            .await
    }
}

async fn usage(ctx: &ApiContext, request: &pb::UsageRequest, mut out: CountingSender<pb::UsageResponse>) -> Result<(), Status> {
    let view = Arc::new(ctx.look(false, |store| Ok(store.view())).await?);
    let mut survey = view.survey();
    let mut summary = Summary::new(request);
    let mut told = Instant::now();
    loop {
        let began = Instant::now();
        let view = view.clone();
        let page = move |_: &crate::mvcc::Store| {
            let more = view.survey_page(&mut survey, PAGE, |row| {
                summary.add(Row { key: &row.key, bytes: row.bytes, alive: row.alive, recent: row.recent });
            })?;
            Ok((more, survey, summary))
        };
        let more;
        (more, survey, summary) = ctx.look(false, page).await?;
        if !more {
            break;
        }
        if told.elapsed() >= PROGRESS {
            told = Instant::now();
            let (revision, reached) = (survey.revision, survey.reached());
            out.send(pb::UsageResponse { revision, reached, ..Default::default() }).await;
        }
        tokio::time::sleep(began.elapsed() * PAUSE).await;
    }
    drop(view);
    let space = ctx.context.space.clone();
    let quotas = ctx.look(false, move |store| {
        space.quotas.catch_up(store);
        Ok(space.quotas.all())
    });
    let prefix = request.grouping.as_ref().map_or(&[][..], |grouping| &grouping.prefix);
    let quotas = quotas.await?.into_iter().filter(|quota| quota.prefix.starts_with(prefix) || prefix.starts_with(&quota.prefix));
    let quotas = quotas.map(|quota| pb::PrefixQuota { prefix: quota.prefix, limit_bytes: quota.limit, usage_bytes: quota.usage });
    out.send(pb::UsageResponse { quotas: quotas.collect(), ..summary.finish(survey.revision, survey.compacted) }).await;
    Ok(())
}
