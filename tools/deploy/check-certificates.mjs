// Prints why the certificates in the working directory must not be installed, or nothing. install.sh and renew.sh run
// it. The optional argument is the directory with the certificates that they would replace.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'

const read = (file) => new X509Certificate(readFileSync(file))
// The host comes first. The gateways' further names follow, and may change.
const hostOf = ({ subjectAltName }) => subjectAltName?.split(', ')[0]

function validityProblem(file) {
  const { validFrom, validTo } = read(file)
  const [from, to, now] = [new Date(validFrom), new Date(validTo), new Date()]
  const clock = `this host's clock shows ${now.toISOString()}`
  if (now >= to) return `${file} expired at ${to.toISOString()}, and ${clock}`
  if (now < from) return `${file} is not valid before ${from.toISOString()}, and ${clock}`
}

function problem(installed) {
  const [ca, own] = [read('ca.crt'), read('tls.crt')]
  // Clusters may share a name, but not the key of their CA.
  const { publicKey } = installed === undefined ? ca : read(`${installed}/ca.crt`)
  if (!ca.verify(publicKey) || !own.verify(publicKey)) return 'this folder is for another cluster'
  if (installed !== undefined && hostOf(own) !== hostOf(read(`${installed}/tls.crt`)))
    return 'tls.crt is for another host'
  if (!own.checkPrivateKey(createPrivateKey(readFileSync('tls.key')))) return 'tls.key does not belong to tls.crt'
  const invalid = validityProblem('tls.crt') ?? validityProblem('ca.crt')
  return invalid && `${invalid}. Check the clocks of this host and of the machine that wrote this folder`
}

try {
  console.log(problem(process.argv[2]) ?? '')
} catch (error) {
  console.log(`a certificate or the key is damaged (${error.message})`)
}
