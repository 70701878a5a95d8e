// What Grafana's data source for Prometheus reads. Names, labels, rules and the version have types in its package; results of queries are read by
// its backend, which wants them so.
import type { fixSummariesMetadata } from './package/dist/types/language_utils';
import type { ResourceApiClient } from './package/dist/types/resource_clients';
import type { AlertInfo, PromBuildInfoResponse, PromMetric, RawRecordingRules, Rule } from './package/dist/types/types';

type Success<D> = { status: 'success'; data: D; warnings?: string[]; infos?: string[] };
type Labels = Success<Awaited<ReturnType<ResourceApiClient['queryLabelKeys']>>>;
type Series = Success<Awaited<ReturnType<ResourceApiClient['querySeries']>>>;
type Metadata = Success<Parameters<typeof fixSummariesMetadata>[0]>;
// Fields beside those that are read do no harm.
type Open<T> = T & Record<string, unknown>;
type OpenRule = Open<Omit<Rule, 'alerts'> & { alerts?: Array<Open<AlertInfo>> }>;
type Rules = Success<{ groups: Array<Open<Omit<RawRecordingRules, 'rules'> & { rules: OpenRule[] }>> }>;
type BuildInfo = PromBuildInfoResponse;

type Point = [time: number, value: string];
type Histogram = [time: number, value: { count: string; sum: string; buckets?: Array<[number, string, string, string]> }];
type Result =
  | { resultType: 'matrix'; result: Array<{ metric: PromMetric; values?: Point[]; histograms?: Histogram[] }>; stats?: object }
  | { resultType: 'vector'; result: Array<{ metric: PromMetric; value?: Point; histogram?: Histogram }>; stats?: object }
  | { resultType: 'scalar' | 'string'; result: Point; stats?: object };
type Query = Success<Result>;
type Exemplars = Success<Array<{
  seriesLabels: Record<string, string>;
  exemplars: Array<{ labels: Record<string, string>; value: string; timestamp: number }>;
}>>;
type Failure = { status: 'error'; errorType: string; error: string };

