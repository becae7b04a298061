/**
 * The job names and labels that identify Flotilla targets under each service discovery method. The unreachable-store
 * alert depends on them, because a failed scrape produces `up` but no Flotilla metrics.
 */

/** The job name in `prometheus.yaml` and `prometheus-kubernetes.yaml`. */
export const JOB = 'flotilla'

/** The pod label `app.kubernetes.io/name`, as copied by annotation-based discovery. */
const POD_NAME_LABEL = 'app_kubernetes_io_name'

/** A ServiceMonitor names the job after the service, a PodMonitor after itself and its namespace. */
const JOBS = `(.+/)?${JOB}(-gateway)?`

/** Selects the Flotilla targets whose last scrape failed. */
export const UNREACHABLE = `up{job=~"${JOBS}"} == 0 or up{${POD_NAME_LABEL}="${JOB}"} == 0`
